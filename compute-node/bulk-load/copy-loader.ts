/**
 * Bulk-loads one storage node's copy of a protection group. The copy is abandoned if a request fails or times
 * out. That node is then hydrated from its peers once the volume exists.
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { NodeId, PageNumber } from '../../src/log/lsn.ts';
import type { StorageNodeMethods } from '../../src/messages/methods.ts';
import type { Refusal } from '../../src/messages/refusal.ts';
import type { StorageNodeClient } from '../../src/messages/transport.ts';

/** The limit on requests in flight. It lets five nodes continue while the sixth syncs a LevelDB table. */
const MAX_IN_FLIGHT = 5;
/** These requests wait only for the journal's next sync. */
const BEGIN_TIMEOUT_MS = 5_000;
/** This is long so that a compaction or a slow disk does not force a node to copy everything again. */
const PAGES_TIMEOUT_MS = 30_000;
/** The first check request waits until all received pages are flushed. */
const CHECK_TIMEOUT_MS = 120_000;

type BulkLoadMethod = 'beginBulkLoad' | 'loadPages' | 'checkBulkLoad' | 'install';
export type RequestOf<M extends BulkLoadMethod> = StorageNodeMethods[M]['request'];

/** A range of pages that is read back and verified in one request. */
export interface Stretch {
  readonly firstPage: PageNumber;
  readonly lastPage: PageNumber;
  readonly digest: number;
}

export class CopyLoader {
  readonly #node: NodeId;
  readonly #client: StorageNodeClient | undefined;
  readonly #of: RequestOf<'beginBulkLoad'>;
  readonly #maxCallMs: number;
  readonly #inFlight = new Set<Promise<void>>();
  #failure: TidemarkError | null = null;

  /** `client` is undefined if the node belongs to the cluster but this process does not know it yet. */
  constructor(
    node: NodeId,
    client: StorageNodeClient | undefined,
    of: RequestOf<'beginBulkLoad'>,
    maxCallMs = CHECK_TIMEOUT_MS,
  ) {
    this.#node = node;
    this.#client = client;
    this.#of = of;
    this.#maxCallMs = maxCallMs;
  }

  /** The error for which this copy was abandoned, or null if it is still being loaded. */
  get failure(): TidemarkError | null {
    return this.#failure;
  }

  begin(): Promise<void> {
    return this.#attempt('beginBulkLoad', this.#of, BEGIN_TIMEOUT_MS);
  }

  /** Sends a batch without waiting. All copies get the same object, so that it is serialized only once. */
  send(batch: RequestOf<'loadPages'>): void {
    if (this.#failure !== null) return;
    this.#track(this.#attempt('loadPages', batch, PAGES_TIMEOUT_MS));
  }

  /** Verifies a stretch once its batches are stored, without waiting. The node then still has them in its file cache. */
  checkEarly(stretch: Stretch): void {
    const request = { ...this.#of, committedAtMicros: 0, isEarly: true };
    this.#track(this.whenIdle().then(() => this.#check(request, stretch)));
  }

  /** Resolves when the copy can accept another batch or has been abandoned. */
  async whenReady(): Promise<void> {
    while (this.#inFlight.size >= MAX_IN_FLIGHT) await Promise.race(this.#inFlight);
  }

  /** Resolves when no batch is in flight. */
  async whenIdle(): Promise<void> {
    await Promise.all(this.#inFlight);
  }

  /** Makes the node flush all received pages and read them back, and compares the digests. */
  async check(stretches: readonly Stretch[], committedAtMicros: number): Promise<void> {
    const nothing = { firstPage: 0, lastPage: 0, digest: 0 } as Stretch;
    for (const stretch of [nothing, ...stretches])
      await this.#check({ ...this.#of, committedAtMicros }, stretch);
  }

  /** Installs the volume's first committed manifest. The copy is then complete and counts towards quorums. */
  install(values: Pick<RequestOf<'install'>, 'manifest' | 'retention'>): Promise<void> {
    return this.#attempt('install', { ...this.#of, ...values }, BEGIN_TIMEOUT_MS, ({ hydrated }) => {
      if (hydrated) return;
      throw new TidemarkError(
        'BEHIND',
        `storage node ${this.#node} is still copying its pages from its peers`,
      );
    });
  }

  #track(request: Promise<void>): void {
    const tracked = request.finally(() => this.#inFlight.delete(tracked));
    this.#inFlight.add(tracked);
  }

  #check(
    request: Omit<RequestOf<'checkBulkLoad'>, 'firstPage' | 'lastPage'>,
    { digest, ...range }: Stretch,
  ): Promise<void> {
    const { firstPage, lastPage } = range;
    return this.#attempt(
      'checkBulkLoad',
      { ...request, ...range, isOfRows: true },
      CHECK_TIMEOUT_MS,
      (reply) => {
        if (reply.digest === digest) return;
        throw new TidemarkError(
          'CORRUPT',
          `pages ${firstPage} to ${lastPage} on storage node ${this.#node} differ from the pages that were sent`,
        );
      },
    );
  }

  /** Sends one request. A TidemarkError is recorded as the copy's failure instead of being thrown. */
  async #attempt<M extends BulkLoadMethod>(
    method: M,
    request: RequestOf<M>,
    timeoutMs: number,
    look: (reply: StorageNodeMethods[M]['reply']) => void = () => undefined,
  ): Promise<void> {
    if (this.#failure !== null) return;
    try {
      const reply = await this.#client?.call(method, request, {
        timeoutMs: Math.min(timeoutMs, this.#maxCallMs),
      });
      if (reply === undefined)
        throw new TidemarkError(
          'UNAVAILABLE',
          `storage node ${this.#node} is not known to this compute node yet`,
        );
      if (reply.refusal !== null) throw errorOf(reply.refusal);
      look(reply);
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      this.#failure ??= error;
    }
  }
}

function errorOf({ code, message }: Refusal): TidemarkError {
  return new TidemarkError(code, message);
}
