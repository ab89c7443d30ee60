/** Who the user is to the compute node, and whether a token is asked for. */
import type { Grant } from '../../src/access/roles.ts';
import { admin } from '../api/admin.ts';
import { ApiError, showToken } from '../api/request.ts';
import { volumes } from './cluster.ts';
import { Store } from './store.ts';

export type Session =
  | { readonly kind: 'asking' | 'locked'; readonly error: Error | null }
  | { readonly kind: 'open'; readonly grants: readonly Grant[] };

const RETRY_MS = 1_000;

export const session = new Store<Session>({ kind: 'asking', error: null });

/** Asks until somebody answers: the compute node may be starting. */
export async function openSession(token: string | null = null): Promise<void> {
  // No header could carry it.
  if (token !== null && /[^ -\u00ff]/.test(token)) {
    session.set({ kind: 'locked', error: new Error('no token has such characters; copy it again') });
    return;
  }
  showToken(token, (error) => session.set({ kind: 'locked', error: token === null ? null : error }));
  volumes.set(null);
  for (;;) {
    try {
      session.set({ kind: 'open', grants: (await admin.me()).grants });
      return;
    } catch (error) {
      if (error instanceof ApiError && error.status === 401) return;
      session.set({ kind: 'asking', error: error as Error });
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }
}
