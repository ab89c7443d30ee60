/**
 * Decides by brute force whether a small history is strictly serializable. It tries every choice of which
 * unknown transactions happened, and every order that real time allows. It supports only lists, registers and
 * strong transactions.
 */
import type { History, Transaction } from '../../checkers/history.ts';

interface Store {
  readonly lists: ReadonlyMap<string, readonly number[]>;
  readonly registers: ReadonlyMap<string, number>;
}

interface Step {
  readonly transaction: Transaction;
  readonly happens: boolean;
  readonly end: number;
}

export function hasSerialOrder({ transactions, settledAt }: History): boolean {
  // A write that nobody saw explains nothing, and must not move its transaction's reads past the time at
  // which the client gave up.
  const unknown = transactions.filter(
    (writer) => writer.outcome === 'unknown' && transactions.some((reader) => saw(reader, writer)),
  );
  for (let choice = 0; choice < 2 ** unknown.length; choice += 1) {
    const steps = transactions.map((transaction): Step => {
      const { outcome, completedAt } = transaction;
      const happens =
        outcome === 'ok' ||
        (unknown.includes(transaction) && ((choice >> unknown.indexOf(transaction)) & 1) === 1);
      return { transaction, happens, end: outcome === 'unknown' && happens ? settledAt - 0.5 : completedAt };
    });
    if (canGoOn({ lists: new Map(), registers: new Map() }, steps)) return true;
  }
  return false;
}

/** True if `reader` is another transaction and read something that `writer` wrote. */
function saw(reader: Transaction, writer: Transaction): boolean {
  if (reader === writer) return false;
  return writer.operations.some((write) =>
    reader.operations.some((read) => {
      if (write.kind === 'append' && read.kind === 'read-list')
        return read.key === write.key && read.elements.includes(write.element);
      if (write.kind === 'write' && read.kind === 'read-register')
        return read.key === write.key && read.value === write.value;
      return false;
    }),
  );
}

function canGoOn(store: Store, rest: readonly Step[]): boolean {
  if (rest.length === 0) return true;
  const earliestEnd = Math.min(...rest.map(({ end }) => end));
  for (const [place, step] of rest.entries()) {
    if (earliestEnd < step.transaction.invokedAt) continue;
    const after = perform(store, step.transaction);
    if (after !== null && canGoOn(step.happens ? after : store, rest.toSpliced(place, 1))) return true;
  }
  return false;
}

/** Returns null if the transaction read something other than what the store has. */
function perform(store: Store, { operations }: Transaction): Store | null {
  const lists = new Map(store.lists);
  const registers = new Map(store.registers);
  for (const operation of operations) {
    if (operation.kind === 'append')
      lists.set(operation.key, [...(lists.get(operation.key) ?? []), operation.element]);
    else if (operation.kind === 'write') registers.set(operation.key, operation.value);
    else if (operation.kind === 'read-list') {
      if (operation.elements.join() !== (lists.get(operation.key) ?? []).join()) return null;
    } else if (operation.kind === 'read-register') {
      if (operation.value !== (registers.get(operation.key) ?? null)) return null;
    }
  }
  return { lists, registers };
}
