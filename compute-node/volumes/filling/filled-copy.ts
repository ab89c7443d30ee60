/**
 * One storage node's copy of a protection group that is being filled. A call that fails or finds no answer
 * ends it: the node is hydrated from the others once the volume is there.
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { NodeId, PageNumber } from '../../../src/log/lsn.ts';
import type { StorageNodeMethods } from '../../../src/messages/methods.ts';
import type { Refusal } from '../../../src/messages/refusal.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';

/** Batches sent and not answered: enough for five stores to go on while the sixth syncs a table. */
const MAX_UNDER_WAY = 10;
/** The journal's next sync. */
const BEGIN_TIMEOUT_MS = 5_000;
/** A store merges its tables now and then, and a slow disk is no reason to copy everything once more. */
const PAGES_TIMEOUT_MS = 30_000;
/** The first of them waits until all that came is on the disk. */
const CHECK_TIMEOUT_MS = 120_000;

type FillingMethod = 'beginFilling' | 'fillPages' | 'checkFilling' | 'install';
export type RequestOf<M extends FillingMethod> = StorageNodeMethods[M]['request'];

/** Pages that are read back together. */
export interface Stretch {
  readonly firstPage: PageNumber;
  readonly lastPage: PageNumber;
  readonly digest: number;
}

export class FilledCopy {
  readonly #node: NodeId;
  readonly #client: StorageNodeClient | undefined;
  readonly #of: RequestOf<'beginFilling'>;
  readonly #maxCallMs: number;
  readonly #underWay = new Set<Promise<void>>();
  #failure: TidemarkError | null = null;

  /** `client` undefined: the node is of the cluster, and not known here yet. */
  constructor(
    node: NodeId,
    client: StorageNodeClient | undefined,
    of: RequestOf<'beginFilling'>,
    maxCallMs = CHECK_TIMEOUT_MS,
  ) {
    this.#node = node;
    this.#client = client;
    this.#of = of;
    this.#maxCallMs = maxCallMs;
  }

  /** Why it is given up; null: it keeps up. */
  get failure(): TidemarkError | null {
    return this.#failure;
  }

  begin(): Promise<void> {
    return this.#attempt('beginFilling', this.#of, BEGIN_TIMEOUT_MS);
  }

  /** On its way when this returns. All copies are given the same object: it is serialized once. */
  send(batch: RequestOf<'fillPages'>): void {
    if (this.#failure !== null) return;
    const sent = this.#attempt('fillPages', batch, PAGES_TIMEOUT_MS).finally(() =>
      this.#underWay.delete(sent),
    );
    this.#underWay.add(sent);
  }

  /** Resolves when it takes more, or was given up. */
  async whenReady(): Promise<void> {
    while (this.#underWay.size >= MAX_UNDER_WAY) await Promise.race(this.#underWay);
  }

  /** Nothing is on its way any more. */
  async whenIdle(): Promise<void> {
    await Promise.all(this.#underWay);
  }

  /** Has all that came made durable, and read back. */
  async check(stretches: readonly Stretch[], committedAtMicros: number): Promise<void> {
    const nothing = { firstPage: 0, lastPage: 0, digest: 0 };
    for (const { firstPage, lastPage, digest } of [nothing, ...stretches]) {
      if (this.#failure !== null) return;
      const request = { ...this.#of, committedAtMicros, firstPage, lastPage };
      await this.#attempt('checkFilling', request, CHECK_TIMEOUT_MS, (reply) => {
        if (reply.digest === digest) return;
        throw new TidemarkError(
          'CORRUPT',
          `storage node ${this.#node} has other bytes on pages ${firstPage} to ${lastPage} than it was sent`,
        );
      });
    }
  }

  /** The volume's first manifest, committed: the copy is whole, and counts. */
  install(values: Pick<RequestOf<'install'>, 'manifest' | 'retention'>): Promise<void> {
    return this.#attempt('install', { ...this.#of, ...values }, BEGIN_TIMEOUT_MS, ({ hydrated }) => {
      if (hydrated) return;
      throw new TidemarkError('BEHIND', `storage node ${this.#node} copies its pages from the others`);
    });
  }

  /** Never rejects. */
  async #attempt<M extends FillingMethod>(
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
        throw new TidemarkError('UNAVAILABLE', `storage node ${this.#node} is not known here yet`);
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
