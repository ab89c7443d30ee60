/**
 * Tells another region from a copy of its cluster, which has the same ids and tokens. A request names the compute node
 * that sends it, and counts only once this node's own address for that region has vouched for it.
 */
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { deadlinesOf } from '../../../../src/base/deadlines.ts';
import { type GlobalContext, notUpgraded } from './context.ts';
import { EMPTY_REPLY, type RegionReply } from './messages.ts';

/** A sender that was forgotten is only checked again. */
const MAX_SENDERS = 1_024;

export class RegionSenders {
  readonly #context: GlobalContext;
  /** Whether each `REGION/INCARNATION` was admitted. One that was refused has been logged, and is checked again. */
  readonly #isAdmitted = new Map<string, boolean>();
  readonly #asking = new Map<string, Promise<void>>();

  constructor(context: GlobalContext) {
    this.#context = context;
  }

  /** Rejects with UNAVAILABLE unless the sender is of the region. */
  async admit(name: string, region: string, sender: string): Promise<void> {
    if (sender === '') throw notUpgraded(region);
    const key = `${region}/${sender}`;
    if (this.#isAdmitted.get(key) === true) return;
    const asking =
      this.#asking.get(key) ?? this.#ask(name, region, sender, key).finally(() => this.#asking.delete(key));
    this.#asking.set(key, asking);
    await asking;
  }

  /** Answers another region's question about a sender. Only a volume's primary sends requests for it. */
  async vouch(name: string, sender: string): Promise<RegionReply> {
    const { incarnation, volumes, directory } = this.#context;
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
        throw new TidemarkError(
          'UNAVAILABLE',
          `region '${regions.own}' cannot check that the request comes from region '${region}', and not from a copy of it: ${error.message}`,
          {
            nextStep: `Make sure that --peer-region ${region}=URL in region '${regions.own}' leads to that region.`,
          },
        );
      });
    if (this.#isAdmitted.size >= MAX_SENDERS) this.#isAdmitted.clear();
    const isFirstCheck = !this.#isAdmitted.has(key);
    this.#isAdmitted.set(key, isOwn === true);
    if (isOwn === true) return;
    if (isFirstCheck) {
      const message =
        'ignoring a compute node that its region does not know as the primary; it may belong to a copy of that cluster';
      logger.log('warn', message, { name, region, sender });
    }
    throw new TidemarkError(
      'UNAVAILABLE',
      `the address that region '${regions.own}' has for region '${region}' leads to another primary of volume '${name}', so this cluster may be a copy`,
      {
        nextStep: `In a copy, remove --peer-region and run \`tidemark global detach ${name} --force\`. If the region has moved, correct --peer-region in region '${regions.own}'.`,
      },
    );
  }
}
