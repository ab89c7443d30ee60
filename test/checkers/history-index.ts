/**
 * An index of a history: which transaction wrote what, which reads saw it, the order of each list, and the
 * fate of transactions with unknown outcomes. It is built once and shared by all checkers.
 *
 * A list's order is that of its longest read. Elements never move, so every other read must be a prefix of
 * it. Elements that were certainly appended but are not in that read come after it.
 */
import { type Fate, fatesOf } from './fates.ts';
import type { History, Transaction } from './history.ts';
import { indexLists, type ListIndex } from './list-index.ts';
import { indexRegisters, type RegisterIndex } from './register-index.ts';

export interface HistoryIndex {
  readonly history: History;
  readonly transactions: readonly Transaction[];
  readonly lists: ListIndex;
  readonly registers: RegisterIndex;
  /** Indexed like `transactions`. */
  readonly fates: readonly Fate[];
}

export function indexHistory(history: History): HistoryIndex {
  const { transactions, settledAt } = history;
  const lists = indexLists(transactions, settledAt);
  const registers = indexRegisters(transactions);
  return { history, transactions, lists, registers, fates: fatesOf(transactions, lists, registers) };
}
