/** The user's session: who is signed in and with which roles, or the need for a token. */
import type { RightsJson } from '../../compute-node/server/admin/access.ts';
import type { Grant } from '../../src/access/roles.ts';
import { ApiError, requestJson, setToken } from '../api/request.ts';
import { closeAction } from './actions.ts';
import { load, save } from './browser-storage.ts';
import { heartbeat, volumes } from './cluster.ts';
import { notices } from './notices.ts';
import { Store } from './store.ts';

interface OpenSession {
  readonly kind: 'open';
  readonly name: string;
  /** The name, or that of the first token that this one renews. */
  readonly owner: string;
  readonly grants: readonly Grant[];
  readonly hasToken: boolean;
  /** Changes when another owner signs in, but not with a newer token of the same owner. */
  readonly id: number;
}

export type Session = { readonly kind: 'closed'; readonly error: Error | null } | OpenSession;

const RETRY_MS = 1_000;
const TIMEOUT_MS = 15_000;

export const session = new Store<Session>({ kind: 'closed', error: null });

/** Not null while the page asks for a token. An open session stays open behind the form. */
export const tokenQuestion = new Store<{ readonly error: Error | null } | null>(null);

let lastId = 0;
/** The requests that wait for a new token. */
let waiting: ((isSameOwner: boolean) => void)[] = [];

/** Identifies the owner of what is typed. */
export const ownerOf = (): string => (session.value.kind === 'open' ? session.value.owner : '');

/** A token without a subject is named by its hash, so only the user can say whether another one renews it. */
export const isUnnamed = (owner: string): boolean => /^token [\w-]{8}$/.test(owner);

/** Tries without a token. Retries until the compute node responds, because it may still be starting. */
export async function openSession(): Promise<void> {
  for (;;) {
    try {
      return await signIn(null);
    } catch (error) {
      if (error instanceof ApiError && error.status === 401) return tokenQuestion.set({ error: null });
      session.set({ kind: 'closed', error: error as Error });
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }
}

export async function signIn(token: string | null, isRenewal = false): Promise<void> {
  // An HTTP header cannot carry these characters.
  if (/[^ -\u00ff]/.test(token ?? ''))
    throw new Error('the token contains invalid characters; copy it again');
  const { name, grants } = await requestJson<RightsJson>('-/me', { token, timeoutMs: TIMEOUT_MS });
  const key = `tidemark owner of ${name}`;
  const renewed = isRenewal && isUnnamed(name) ? ownerOf() : null;
  if (renewed !== null) save('sessionStorage', key, renewed);
  const owner = renewed ?? (load('sessionStorage', key) as string | null) ?? name;
  if (owner !== ownerOf()) endSession();
  setToken(token, askForToken);
  session.set({ kind: 'open', name, owner, grants, hasToken: token !== null, id: lastId });
  tokenQuestion.set(null);
  resume(true);
}

export function signOut(): void {
  endSession();
  session.set({ kind: 'closed', error: null });
  tokenQuestion.set({ error: null });
}

function askForToken(error: ApiError): Promise<boolean> {
  const hadToken = session.value.kind === 'open' && session.value.hasToken;
  if (tokenQuestion.value === null) tokenQuestion.set({ error: hadToken ? error : null });
  return new Promise((resolve) => waiting.push(resolve));
}

function resume(isSameOwner: boolean): void {
  for (const resolve of waiting) resolve(isSameOwner);
  waiting = [];
}

function endSession(): void {
  lastId++;
  setToken(null, null);
  resume(false);
  closeAction();
  notices.set([]);
  volumes.set(null);
  heartbeat.set(null);
}
