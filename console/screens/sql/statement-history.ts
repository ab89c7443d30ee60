/** Keeps the statements that were run in this browser, newest first. Compute nodes do not store this list. */
import { Store } from '../../state/store.ts';

const KEY = 'tidemark statements';
const MAX_KEPT = 200;
const MAX_CHARACTERS = 20_000;

export const statementHistory = new Store<readonly string[]>(load());

export function remember(sql: string): void {
  if (sql.length > MAX_CHARACTERS) return;
  keep([sql, ...statementHistory.value.filter((one) => one !== sql)].slice(0, MAX_KEPT));
}

export function forgetAll(): void {
  keep([]);
}

function keep(statements: readonly string[]): void {
  statementHistory.set(statements);
  try {
    localStorage.setItem(KEY, JSON.stringify(statements));
  } catch {
    // Storage is full or disabled, so the list lasts only until the page is closed.
  }
}

function load(): readonly string[] {
  try {
    const kept: unknown = JSON.parse(localStorage.getItem(KEY) ?? '[]');
    return Array.isArray(kept) ? kept.filter((one) => typeof one === 'string') : [];
  } catch {
    return [];
  }
}
