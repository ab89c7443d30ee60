/** Keeps the links that other compute nodes have opened to this one, and the feeds that they share. */
import type { Logger } from '../../src/adapters/logger.ts';
import { noteRequestBug } from '../../src/adapters/request-bugs.ts';
import type { Random } from '../../src/env/env.ts';
import type { FromPrimary, PeerChannel, ToPrimary } from './messages.ts';
import { ServedFeeds, ServedLink, type ServedLinkOptions } from './served-link.ts';

interface ServedLinksOptions
  extends Pick<ServedLinkOptions, 'volumes' | 'nextPrimary' | 'onArrival' | 'timers' | 'blocks'> {
  readonly random: Random;
  readonly logger: Logger;
}

export class ServedLinks {
  readonly #options: ServedLinksOptions;
  readonly #links = new Set<ServedLink>();
  readonly #feeds = new ServedFeeds();

  constructor(options: ServedLinksOptions) {
    this.#options = options;
  }

  /** Serves the requests that arrive on an authenticated channel, until either side closes it. */
  serve(channel: PeerChannel<FromPrimary, ToPrimary>): void {
    const { random, logger, ...shared } = this.#options;
    const link: ServedLink = new ServedLink({
      ...shared,
      id: random.id(8),
      channel,
      feeds: this.#feeds,
      onClosed: () => this.#links.delete(link),
      onBug: (error) => noteRequestBug(logger, error, 'a forwarded request'),
    });
    this.#links.add(link);
  }

  close(): void {
    for (const link of [...this.#links]) link.close();
  }
}
