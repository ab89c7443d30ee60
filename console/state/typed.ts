/**
 * Keeps what the user has typed, for its owner, through a change of screen, a reload and a new sign-in. Each
 * browser tab has its own text, except for the lists of `sharedList`.
 */
import { keysIn, load, save } from './browser-storage.ts';
import { isUnnamed, ownerOf, session } from './session.ts';
import { Store, useStore } from './store.ts';

const PREFIX = 'tidemark typed ';

/** Also holds the values that the browser refuses to store, which then last until the page is closed. */
const inTab = new Map<string, unknown>();
const changes = new Store(0);

/** True if a reload would lose some text. */
export const hasUnstoredText = (): boolean => unstored.size > 0;
const unstored = new Set<string>();

const keyOf = (volume: string | null, name: string): string =>
  PREFIX + JSON.stringify([ownerOf(), volume, name]);

/** Returns the same object until it is replaced, or null if there is none. */
export function readTyped<T = string>(volume: string, name: string): T | null {
  const key = keyOf(volume, name);
  if (!inTab.has(key)) inTab.set(key, load('sessionStorage', key));
  return inTab.get(key) as T | null;
}

/** `value` must survive JSON. Null forgets it. */
export function keepTyped<T = string>(volume: string, name: string, value: T | null): void {
  keep(keyOf(volume, name), value);
}

/** Lists the values that the user has in this tab. A shared list has no volume. */
export function typedEntries(): readonly { readonly volume: string | null; readonly name: string }[] {
  return ownKeys([...keysIn('sessionStorage'), ...unstored]).map(([, volume, name]) => ({ volume, name }));
}

/** Like `useState`. The setter stays with this owner, so a running action may call it later. */
export function useTyped<T = string>(
  volume: string,
  name: string,
): readonly [T | null, (value: T | null) => void] {
  useStore(changes);
  useStore(session);
  const key = keyOf(volume, name);
  return [readTyped<T>(volume, name), (value) => keep(key, value)];
}

/** A list that the user has in all tabs and for all volumes. A token without a subject keeps it in its tab. */
export function sharedList(name: string): {
  readonly read: () => readonly string[];
  readonly write: (list: readonly string[]) => void;
} {
  const area = () => (isUnnamed(ownerOf()) ? 'sessionStorage' : 'localStorage');
  return {
    read: () => (load(area(), keyOf(null, name)) as string[] | null) ?? [],
    write: (list) => void save(area(), keyOf(null, name), list),
  };
}

export function forgetOwnText(): void {
  // Version 0.9.0 left its recent statements here, without an owner.
  save('localStorage', 'tidemark statements', null);
  // The text of an expired token without a subject has no other way out.
  for (const [key] of ownKeys([...keysIn('sessionStorage'), ...unstored], isUnnamed)) keep(key, null);
  for (const [key] of ownKeys(keysIn('localStorage'))) save('localStorage', key, null);
}

function keep(key: string, value: unknown): void {
  inTab.set(key, value);
  if (save('sessionStorage', key, value) || value === null) unstored.delete(key);
  else unstored.add(key);
  changes.set(changes.value + 1);
}

function ownKeys(
  keys: readonly string[],
  isAlsoOwn?: (owner: string) => boolean,
): readonly (readonly [string, string | null, string])[] {
  return keys.flatMap((key) => {
    if (!key.startsWith(PREFIX)) return [];
    const [owner, volume, name] = JSON.parse(key.slice(PREFIX.length)) as [string, string | null, string];
    return owner === ownerOf() || isAlsoOwn?.(owner) ? [[key, volume, name] as const] : [];
  });
}
