/**
 * Keeps an application's compute node in line with its cluster's backup settings, by starting it again when they change.
 * The application's streams stay open, and its calls wait as they do in a failover.
 */
import type { ComputeNode } from '../compute-node/node.ts';
import type { Sessions } from '../compute-node/session/sessions.ts';
import { awaited } from '../src/adapters/guest.ts';

export interface Member {
  readonly node: ComputeNode;
  close(): Promise<void>;
}

type Start = (isRestart: boolean) => Promise<Member>;

export class KeptMember {
  readonly #sessions: Sessions;
  readonly #start: Start;
  /** Null after a start has failed. The next call then tries again. */
  #current: Promise<Member> | null = null;
  #isClosed = false;

  static async start(sessions: Sessions, start: Start): Promise<KeptMember> {
    const kept = new KeptMember(sessions, start);
    await kept.#use(start(false));
    return kept;
  }

  private constructor(sessions: Sessions, start: Start) {
    this.#sessions = sessions;
    this.#start = start;
  }

  async node(): Promise<ComputeNode> {
    return (await (this.#current ?? this.#use(this.#start(true)))).node;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#sessions.closeAll();
    await (await this.#current?.catch(() => null))?.close();
  }

  #use(starting: Promise<Member>): Promise<Member> {
    this.#current = starting;
    starting.then(
      (member) => member.node.outdated.then(() => this.#restart(member)),
      () => {
        if (!this.#isClosed) this.#current = null;
      },
    );
    return starting;
  }

  #restart(member: Member): void {
    if (this.#isClosed) return;
    const restart = async (): Promise<Member> => {
      await this.#sessions.drain(member.node.deadlines.drainMs);
      await member.close();
      return this.#start(true);
    };
    void this.#use(awaited(restart()));
  }
}
