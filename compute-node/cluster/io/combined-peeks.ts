import {
  MAX_PEEKS,
  type PeekReply,
  type PeekRequest,
  type SurveyReport,
} from '../../../src/messages/peek.ts';
import { WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import { NAME_PREFIX } from '../../../src/register/forgetting.ts';
import { agreedContent, type RegisterContent } from '../../../src/register/proposer.ts';
import { CLUSTER_KEY } from './find-metadata.ts';
import type { StorageNodeClients } from './registers.ts';
import { acceptorsOf, type RegisterMembers } from '../metadata-nodes.ts';

/** An ordinary read follows a timeout, so this is shorter than that read's. */
const CALL_TIMEOUT_MS = 1_000;
/** Each reader adds one key, and the cluster register takes another. */
const MAX_READERS = MAX_PEEKS - 1;

interface CombinedPeeksOptions {
  readonly clients: StorageNodeClients;
  readonly clusterId: string;
  readonly members: RegisterMembers;
}

interface Peeked {
  /** The committed content of each register. */
  readonly contents: readonly RegisterContent[];
  readonly reports: readonly SurveyReport[];
}

export interface PeekedOpening {
  readonly name: RegisterContent;
  readonly cluster: RegisterContent;
  readonly reports: readonly SurveyReport[];
}

interface Reader extends Pick<PeekRequest, 'keys' | 'names'> {
  readonly resolve: (peeked: Peeked | null) => void;
}

export class CombinedPeeks {
  readonly #options: CombinedPeeksOptions;
  readonly #waiting: Reader[] = [];
  #isRunning = false;

  constructor(options: CombinedPeeksOptions) {
    this.#options = options;
  }

  /** Returns the register's committed content, or null if the peek does not prove it. */
  async register(key: string): Promise<RegisterContent | null> {
    return (await this.#peek([key], []))?.contents[0] ?? null;
  }

  /** Returns all that a takeover of the named volume needs to begin, or null if the peek does not prove it. */
  async opening(name: string): Promise<PeekedOpening | null> {
    const peeked = await this.#peek([NAME_PREFIX + name, CLUSTER_KEY], [name]);
    return peeked && { name: peeked.contents[0]!, cluster: peeked.contents[1]!, reports: peeked.reports };
  }

  #peek(keys: readonly string[], names: readonly string[]): Promise<Peeked | null> {
    return new Promise((resolve) => {
      this.#waiting.push({ keys, names, resolve });
      if (!this.#isRunning) void this.#run();
    });
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#waiting.length > 0) {
      const rounds: Promise<void>[] = [];
      while (this.#waiting.length > 0) rounds.push(this.#round(this.#waiting.splice(0, MAX_READERS)));
      await Promise.all(rounds);
    }
    this.#isRunning = false;
  }

  /** Ends with the fourth reply, so that a frozen node delays no reader. */
  async #round(readers: readonly Reader[]): Promise<void> {
    const request = {
      clusterId: this.#options.clusterId,
      keys: [...new Set(readers.flatMap(({ keys }) => keys))],
      names: readers.flatMap(({ names }) => names),
    };
    const replies = await this.#firstReplies(request);
    const agreed = new Map(
      request.keys.map((key, at) => [
        key,
        agreedContent(replies.flatMap(({ registers }) => registers[at] ?? [])),
      ]),
    );
    const reportsOf = (name: string): SurveyReport[] =>
      replies.flatMap(({ reports }) => reports[request.names.indexOf(name)] ?? []);
    for (const { keys, names, resolve } of readers) {
      const contents = keys.flatMap((key) => agreed.get(key) ?? []);
      resolve(contents.length === keys.length ? { contents, reports: names.flatMap(reportsOf) } : null);
    }
  }

  #firstReplies(request: PeekRequest): Promise<readonly PeekReply[]> {
    const { clients } = this.#options;
    const { members, stamp, onRefusal } = acceptorsOf(this.#options.members);
    const stamped = { ...request, ...stamp };
    return new Promise((resolve) => {
      const replies: PeekReply[] = [];
      let awaited = members.length;
      const settle = (reply: PeekReply | null): void => {
        awaited -= 1;
        onRefusal?.(reply?.refusal ?? null);
        if (reply?.refusal === null) replies.push(reply);
        if (replies.length >= WRITE_QUORUM || replies.length + awaited < WRITE_QUORUM) resolve(replies);
      };
      for (const node of members) {
        const client = clients.get(node);
        if (client === undefined) settle(null);
        else client.call('peek', stamped, { timeoutMs: CALL_TIMEOUT_MS }).then(settle, () => settle(null));
      }
    });
  }
}
