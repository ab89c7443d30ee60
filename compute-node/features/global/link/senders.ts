/**
 * Tells another region from a copy of its cluster, which has the same ids and tokens. A request names the compute node
 * that sends it, and counts only once this node's own address for that region has vouched for it.
 */
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { deadlinesOf } from '../../../../src/base/deadlines.ts';
import { LEVELS } from '../../../../src/level/levels.ts';
import type { GlobalContext } from './context.ts';
import { EMPTY_REPLY, type RegionReply } from './messages.ts';

/** A region with a release up to 0.8.0 is asked again after this long, because it may have been upgraded. */
const OLD_RELEASE_MS = 60_000;
/** A sender that was forgotten is only checked again. */
const MAX_SENDERS = 1_024;

export class RegionSenders {
  readonly #context: GlobalContext;
  /** Until when each `REGION/INCARNATION` is admitted. It is minus infinity for one that was refused and logged. */
  readonly #untilMs = new Map<string, number>();
  readonly #asking = new Map<string, Promise<void>>();

  constructor(context: GlobalContext) {
    this.#context = context;
  }

  /** Rejects with UNAVAILABLE unless the sender is of the region. Releases up to 0.8.0 name no sender (''). */
  async admit(name: string, region: string, sender: string): Promise<void> {
    const key = `${region}/${sender}`;
    if (this.#nowMs() < (this.#untilMs.get(key) ?? Number.NEGATIVE_INFINITY)) return;
    const asking =
      this.#asking.get(key) ?? this.#ask(name, region, sender, key).finally(() => this.#asking.delete(key));
    this.#asking.set(key, asking);
    await asking;
  }

  /** Answers another region's question about a sender. Only a volume's primary sends requests for it. */
  async vouch(name: string, sender: string): Promise<RegionReply> {
    const { incarnation, volumes, directory } = this.#context;
    if (sender === '') return { ...EMPTY_REPLY, isOwn: directory.level.inForce < LEVELS.copies };
    if (sender === incarnation) return { ...EMPTY_REPLY, isOwn: true };
    const named = await directory.lookup(name);
    return {
      ...EMPTY_REPLY,
      isOwn: named !== null && (await volumes.findPrimary(named))?.computeId === sender,
    };
  }

  async #ask(name: string, region: string, sender: string, key: string): Promise<void> {
    const { regions, timers, logger } = this.#context;
    const request = { to: region, view: null, question: { kind: 'exchange' }, vouchFor: sender } as const;
    const { isOwn } = await regions
      .call(name, request, deadlinesOf(timers).catchUpMs)
      .catch((error: unknown) => {
        if (!isTidemarkError(error)) throw error;
        // A region that runs an earlier release works as it did, even if it can be reached in only one direction.
        if (sender === '') return EMPTY_REPLY;
        throw new TidemarkError(
          'UNAVAILABLE',
          `region '${regions.own}' cannot check that the request comes from region '${region}', and not from a copy of it: ${error.message}`,
          {
            nextStep: `Make sure that --peer-region ${region}=URL in region '${regions.own}' leads to that region.`,
          },
        );
      });
    if (this.#untilMs.size >= MAX_SENDERS) this.#untilMs.clear();
    if (isOwn !== false) {
      const isProven = isOwn === true && sender !== '';
      this.#untilMs.set(key, isProven ? Number.POSITIVE_INFINITY : this.#nowMs() + OLD_RELEASE_MS);
      return;
    }
    if (this.#untilMs.get(key) !== Number.NEGATIVE_INFINITY) {
      const message =
        'ignoring a compute node that its region does not know as the primary; it may belong to a copy of that cluster';
      logger.log('warn', message, { name, region, sender });
    }
    this.#untilMs.set(key, Number.NEGATIVE_INFINITY);
    throw new TidemarkError(
      'UNAVAILABLE',
      `the address that region '${regions.own}' has for region '${region}' leads to another primary of volume '${name}', so this cluster may be a copy`,
      {
        nextStep: `In a copy, remove --peer-region and run \`tidemark global detach ${name} --force\`. If the region has moved, correct --peer-region in region '${regions.own}'.`,
      },
    );
  }

  #nowMs(): number {
    return this.#context.clock.now().monotonicMs;
  }
}
