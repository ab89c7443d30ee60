/** Requests the log for a secondary region: from the primary region, or from another if that one lacks old records. */
import { doubled } from '../../../../src/base/backoff.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { Contact } from '../link/contact.ts';
import { dataAt } from '../link/global-lsns.ts';
import type { RegionLink, HeardReply } from '../link/link.ts';
import type { Pull } from '../link/messages.ts';
import { isAttached } from '../link/roster.ts';
import { isSource } from '../link/state.ts';
import { type GlobalLsn, isInTenure, isSameTenure } from '../link/tenures.ts';
import { LogSource, type Pulled } from './source.ts';

/** Between nearby regions, this pause lets a response carry several commits. */
const MIN_PULL_INTERVAL_MS = 20;
/** A response of several MiB can take long on a slow network, so the timeout doubles after each slow pull. */
const PULL_TIMEOUT_MS = 10_000;
const MAX_PULL_TIMEOUT_MS = 640_000;

export class LogPuller {
  readonly #link: RegionLink;
  #timeoutMs = PULL_TIMEOUT_MS;
  #pulledAtMs = Number.NEGATIVE_INFINITY;

  constructor(link: RegionLink) {
    this.#link = link;
  }

  /** Returns null if the regions do not agree on the primary region. */
  async pull(after: GlobalLsn): Promise<Pulled | null> {
    const link = this.#link;
    const { state, primary } = link;
    if (!isAttached(state.roster, primary.copy))
      throw new TidemarkError(
        'UNAVAILABLE',
        `the primary region '${primary.region}' was detached, so another must be promoted`,
      );
    const isUrgent = (): boolean => link.offer?.offeredTo === state.copy || link.position === null;
    await link.until(isUrgent, this.#pulledAtMs + MIN_PULL_INTERVAL_MS - link.nowMs);
    const pull = { kind: 'pull', after, data: dataAt(link, link.log.headLsn) } as const;
    const reply = await this.#request(primary, pull);
    if (reply === null || !isSource(reply.view.phase)) return null;
    if (reply.gone === null || isInTenure(state, after)) return reply;
    return (await this.#pullElsewhere(pull)) ?? reply;
  }

  /** Returns null if no secondary region has the records. Rejects while one of them has not said so. */
  async #pullElsewhere(pull: Pull): Promise<Pulled | null> {
    const link = this.#link;
    // This region may have undone the records itself, for a promotion that has lost since.
    const own = await new LogSource(link, link.state.copy).read(pull);
    if (own.gone === undefined) return own;
    const others = link.contacts.filter((contact) => contact !== link.primary);
    let awaited: Contact | null = null;
    for (const contact of others.sort(
      (a, b) => Number(a.isSilent(link.nowMs)) - Number(b.isSilent(link.nowMs)),
    )) {
      const reply = await this.#request(contact, pull).catch((error: unknown) =>
        isTidemarkError(error) ? null : Promise.reject(error),
      );
      if (reply?.view.phase === 'secondary' && reply.gone === null) return reply;
      if (reply === null || (reply.gone ?? reply.view.stale) === null) awaited = contact;
    }
    if (awaited === null) return null;
    throw new TidemarkError(
      'UNAVAILABLE',
      `the primary region lacks older commits that the copy needs, and region '${awaited.region}' has not sent them`,
    );
  }

  /** Returns null for a response from another tenure, and as soon as a higher tenure is known. */
  async #request(from: Contact, pull: Pull): Promise<HeardReply | null> {
    const link = this.#link;
    this.#pulledAtMs = link.nowMs;
    const pulling = link.callCopy(from, pull, this.#timeoutMs);
    const isSettled = await link.untilSettled(pulling, () => link.successor !== null, 2 * this.#timeoutMs);
    // If no other message arrived either, the network is down rather than slow, and a longer timeout is useless.
    const hadContact = from.silentMs(link.nowMs) < PULL_TIMEOUT_MS / 2;
    const isSlow = hadContact && link.nowMs - this.#pulledAtMs >= this.#timeoutMs / 2;
    this.#timeoutMs = isSlow ? doubled(this.#timeoutMs, MAX_PULL_TIMEOUT_MS) : PULL_TIMEOUT_MS;
    if (!isSettled) return null;
    const reply = await pulling;
    return isSameTenure(reply.view, link.state) ? reply : null;
  }
}
