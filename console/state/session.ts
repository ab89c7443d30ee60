/** The user's session: the granted roles, or the need for a token. */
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

/** Retries until the compute node responds, because it may still be starting. */
export async function openSession(token: string | null = null): Promise<void> {
  // An HTTP header cannot carry these characters.
  if (token !== null && /[^ -\u00ff]/.test(token)) {
    session.set({ kind: 'locked', error: new Error('the token contains invalid characters; copy it again') });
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
