/**
 * Keeps usage in registers. Compute nodes flush their counts into small inboxes. About once an hour, one of them
 * freezes an inbox's rows, folds them into the ledgers, and removes them. Any node can finish that work.
 *
 * Invariants
 * 1. An inbox takes a flush once: the same change records the writer's mark. If the mark may have been displaced since
 *    an attempt with an unknown outcome, the flush is given up.
 * 2. A ledger takes a generation once: the same change records its number. Frozen rows never change, and are removed
 *    only when all their ledgers have them.
 * 3. A reader reads the inbox before the ledger, and skips the generations that the ledger has.
 * 4. None of this depends on a clock.
 */
import type { Logger } from '../../../../src/adapters/logger.ts';
import { KIB, MIB } from '../../../../src/base/limits.ts';
import type { Registers } from '../../../cluster/io/registers.ts';
import {
  bytesOfRows,
  decodeInbox,
  decodeLedger,
  encodeInbox,
  encodeLedger,
  type PackedUsageRow,
  packRow,
  type UsageInbox,
  type UsageLedger,
  unpackRow,
} from './codec.ts';
import { type FoldFacts, foldInto, inboxOf, type LedgerKind, ledgerOf, ledgersOf } from './ledgers.ts';
import { keyOf, mergeRows, type UsageRow } from './steps.ts';
import type { RegisterMembers } from '../../../cluster/metadata-nodes.ts';

/** An inbox with more open rows takes no flush. Twice the sum of this and a flush fits into a register. */
const MAX_OPEN_BYTES = 256 * KIB;
export const MAX_FLUSH_BYTES = 128 * KIB;
/** Far more than the compute nodes that write while one of them retries. */
export const MAX_MARKS = 128;
const MAX_CACHED_BYTES = 16 * MIB;

export interface UsageStoreOptions {
  readonly registers: Pick<Registers, 'read' | 'change'>;
  readonly members: RegisterMembers;
  readonly logger: Logger;
  readonly facts: () => Promise<FoldFacts>;
}

/** A writer repeats a flush unchanged until it succeeds, and only then sends the next one to that inbox. */
export interface UsageFlush {
  readonly writer: string;
  readonly sequence: number;
  readonly hour: number;
  readonly rows: readonly PackedUsageRow[];
  /** The lowest position that an attempt has proposed. The store sets it. */
  firstPosition?: number;
}

export class UsageStore {
  readonly #options: UsageStoreOptions;
  /** Each ledger was read when its inbox had removed the generations up to `removed`, and serves until it removes more. */
  readonly #cached = new Map<string, { readonly removed: number; readonly bytes: Uint8Array | null }>();
  #cachedBytes = 0;

  constructor(options: UsageStoreOptions) {
    this.#options = options;
  }

  /** Adds the rows to the inbox, and returns true if a fold is due. Rejects with NO_QUORUM. */
  async add(index: number, flush: UsageFlush): Promise<boolean> {
    for (;;) {
      const inbox = await this.#changeInbox(index, (current) =>
        fateOf(flush, current) === 'absent' && bytesOfRows(current.open) <= MAX_OPEN_BYTES
          ? withFlush(current, flush)
          : null,
      );
      const fate = fateOf(flush, inbox);
      if (fate === 'unknown')
        this.#options.logger.log('warn', 'some usage may be lost: it is unknown whether it was stored', {
          volumes: flush.rows.length,
        });
      if (fate !== 'absent') return inbox.frozen.length > 0 || inbox.openedHour !== flush.hour;
      await this.fold(index);
    }
  }

  /** Moves the inbox's rows to the ledgers, or finishes such a move. Rejects with NO_QUORUM. */
  async fold(index: number): Promise<void> {
    const { registers, members, logger } = this.#options;
    const inbox = await this.#changeInbox(index, (current) =>
      current.frozen.length > 0 || current.open.length === 0
        ? null
        : { ...current, generation: current.generation + 1, frozen: current.open, open: [] },
    );
    if (inbox.frozen.length === 0) return;
    const generation = inbox.generation - 1;
    const facts = await this.#options.facts();
    for (const kind of ['history', 'month'] as const) {
      for (const shard of ledgersOf(kind, index)) {
        const added = inbox.frozen.filter(({ name }) => ledgerOf(kind, name) === shard);
        if (added.length === 0) continue;
        await registers.change(registerOf(kind, shard), members, (bytes) => {
          const ledger = decodeLedger(bytes);
          if (ledger.generation >= generation) return null;
          const next = foldInto(kind, ledger, added, facts);
          if (next.isCut)
            logger.log('warn', 'old usage expires early, because there are too many volumes', {});
          return encodeLedger({ ...next, generation });
        });
      }
    }
    await this.#changeInbox(index, (current) =>
      current.generation === inbox.generation ? { ...current, frozen: [] } : null,
    );
  }

  /** Returns the history of each tenant that has had the name, by `keyOf`. */
  readName(name: string): Promise<Map<string, UsageRow>> {
    return this.#read('history', inboxOf(name), [ledgerOf('history', name)], (other) => other === name);
  }

  /** Returns the usage of an inbox's tenants, by `keyOf`. */
  readAll(
    kind: LedgerKind,
    index: number,
    isWanted: (name: string) => boolean,
  ): Promise<Map<string, UsageRow>> {
    return this.#read(kind, index, ledgersOf(kind, index), isWanted);
  }

  async #read(
    kind: LedgerKind,
    index: number,
    shards: readonly number[],
    isWanted: (name: string) => boolean,
  ): Promise<Map<string, UsageRow>> {
    const { registers, members } = this.#options;
    const { value } = await registers.read(registerOf('inbox', index), members);
    const { generation, open, frozen } = decodeInbox(value);
    const removed = generation - (frozen.length > 0 ? 2 : 1);
    const found = new Map<string, UsageRow>();
    await Promise.all(
      shards.map(async (shard) => {
        const ledger = await this.#ledger(registerOf(kind, shard), removed);
        const rows = [
          ...ledger.rows,
          ...(ledger.generation < generation - 1 ? frozen : []),
          ...(ledger.generation < generation ? open : []),
        ];
        const wanted = rows.filter(({ name }) => isWanted(name) && ledgerOf(kind, name) === shard);
        mergeRows(wanted.map(unpackRow), found);
      }),
    );
    return found;
  }

  async #ledger(key: string, removed: number): Promise<UsageLedger> {
    if (removed === 0) return decodeLedger(null);
    const cached = this.#cached.get(key);
    if (cached?.removed === removed) return decodeLedger(cached.bytes);
    const { value } = await this.#options.registers.read(key, this.#options.members);
    if (this.#cachedBytes > MAX_CACHED_BYTES) {
      this.#cached.clear();
      this.#cachedBytes = 0;
    }
    this.#cachedBytes += (value?.length ?? 0) - (this.#cached.get(key)?.bytes?.length ?? 0);
    // The value may be a view of a larger message.
    this.#cached.set(key, { removed, bytes: value && new Uint8Array(value) });
    return decodeLedger(value);
  }

  async #changeInbox(index: number, change: (inbox: UsageInbox) => UsageInbox | null): Promise<UsageInbox> {
    const { registers, members } = this.#options;
    const { content } = await registers.change(registerOf('inbox', index), members, (bytes) => {
      const next = change(decodeInbox(bytes));
      return next && encodeInbox(next);
    });
    return decodeInbox(content.value);
  }
}

function registerOf(kind: LedgerKind | 'inbox', index: number): string {
  return `usage/${kind}-${index}`;
}

function fateOf(flush: UsageFlush, { marks }: UsageInbox): 'taken' | 'absent' | 'unknown' {
  const mark = marks.find(({ writer }) => writer === flush.writer);
  if (mark !== undefined) return mark.sequence >= flush.sequence ? 'taken' : 'absent';
  if (flush.firstPosition === undefined || marks.length < MAX_MARKS) return 'absent';
  return (marks[0]?.position ?? 0) > flush.firstPosition ? 'unknown' : 'absent';
}

function withFlush(inbox: UsageInbox, flush: UsageFlush): UsageInbox {
  const { writer, sequence } = flush;
  const position = (inbox.marks.at(-1)?.position ?? 0) + 1;
  flush.firstPosition = Math.min(position, flush.firstPosition ?? position);
  const open = new Map(inbox.open.map((row) => [keyOf(row), row]));
  const known = flush.rows.flatMap((row) => open.get(keyOf(row)) ?? []);
  for (const [key, row] of mergeRows([...known, ...flush.rows].map(unpackRow))) open.set(key, packRow(row));
  const others = inbox.marks.filter((mark) => mark.writer !== writer);
  return {
    ...inbox,
    openedHour: inbox.open.length === 0 ? flush.hour : inbox.openedHour,
    open: [...open.values()],
    marks: [...others, { writer, sequence, position }].slice(-MAX_MARKS),
  };
}
