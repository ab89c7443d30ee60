/**
 * The ledger checker. Every acknowledged transaction must appear exactly once, a rejected one never, and an
 * unknown one at most once, in full, and permanently once seen. It checks the lists, whose elements identify
 * their transactions, for what a read lacks and what it should not have found.
 */
import type { HistoryIndex } from './history-index.ts';
import type { List, ListRead } from './list-index.ts';
import type { Violation } from './violation.ts';

export function checkLedger(index: HistoryIndex): Violation[] {
  const violations = [...index.lists.violations];
  for (const list of index.lists.lists.values()) {
    violations.push(...strangers(index, list), ...losses(index, list), ...lapses(index, list));
  }
  return violations;
}

/** Finds elements that no transaction appended, or whose transaction was rejected. */
function strangers({ lists, transactions }: HistoryIndex, { key, reads }: List): Violation[] {
  const found = new Map<number, Violation>();
  for (const { elements, transaction } of reads) {
    for (const element of elements) {
      const append = lists.appends.get(element);
      if (append === undefined || append.key !== key) {
        const message = `transaction ${transaction} read ${element} in ${key}, which no transaction appended there`;
        found.set(element, { rule: 'invented', message, transactions: [transaction] });
      } else if (
        transactions[append.transaction]?.outcome === 'failed' &&
        append.transaction !== transaction
      ) {
        const message = `transaction ${transaction} read ${element} in ${key}, of transaction ${append.transaction}, which was rejected`;
        found.set(element, { rule: 'rejected', message, transactions: [append.transaction, transaction] });
      }
    }
  }
  return [...found.values()];
}

/** Finds elements of transactions that happened, but that the final read lacks. */
function losses({ fates, transactions }: HistoryIndex, { key, appends, lastLook }: List): Violation[] {
  if (lastLook === null) {
    const acknowledged = appends.find(({ transaction }) => transactions[transaction]?.outcome === 'ok');
    if (acknowledged === undefined) return [];
    const message = `${key} has no final read`;
    return [{ rule: 'not-looked-at', message, transactions: [acknowledged.transaction] }];
  }
  const there = new Set(lastLook.elements);
  return appends
    .filter(({ element, transaction }) => fates[transaction]?.happened === 'yes' && !there.has(element))
    .map(({ element, transaction }) => {
      const isAcknowledged = transactions[transaction]?.outcome === 'ok';
      const message = isAcknowledged
        ? `${element} is not in ${key} at the end; transaction ${transaction} was acknowledged`
        : `${element} is not in ${key} at the end; others have seen transaction ${transaction}`;
      const rule = isAcknowledged ? 'lost' : 'torn';
      return { rule, message, transactions: [transaction, lastLook.transaction] };
    });
}

/**
 * Finds strong reads that lack something that was acknowledged or read before they began. Reads are prefixes
 * of one order, so comparing lengths is enough: the minimum allowed length only grows.
 */
function lapses({ transactions }: HistoryIndex, list: List): Violation[] {
  const known: { readonly at: number; readonly length: number; readonly by: number; readonly how: string }[] =
    [];
  for (const { element, transaction } of list.appends) {
    const { outcome, completedAt } = transactions[transaction] as HistoryIndex['transactions'][number];
    const place = list.places.get(element);
    if (outcome === 'ok' && place !== undefined)
      known.push({ at: completedAt, length: place + 1, by: transaction, how: 'was acknowledged' });
  }
  for (const { elements, transaction } of list.reads) {
    const at = (transactions[transaction] as HistoryIndex['transactions'][number]).completedAt;
    known.push({ at, length: elements.length, by: transaction, how: 'was answered' });
  }
  known.sort((a, b) => a.at - b.at);
  const invokedAt = ({ transaction }: ListRead): number => transactions[transaction]?.invokedAt as number;
  const strong = list.reads.filter(({ transaction }) => transactions[transaction]?.isolation === 'strong');
  strong.sort((a, b) => invokedAt(a) - invokedAt(b));
  const violations: Violation[] = [];
  let least = { at: Number.NEGATIVE_INFINITY, length: 0, by: -1, how: '' };
  let next = 0;
  for (const read of strong) {
    for (; next < known.length && (known[next]?.at as number) < invokedAt(read); next += 1) {
      if ((known[next]?.length as number) > least.length) least = known[next] as typeof least;
    }
    if (read.elements.length >= least.length) continue;
    const message = `transaction ${read.transaction} read ${read.elements.length} elements of ${list.key}; ${least.length} were there before it began: transaction ${least.by} ${least.how}`;
    violations.push({ rule: 'stale', message, transactions: [least.by, read.transaction] });
  }
  return violations;
}
