/** Tells `/readyz` if this node refuses tokens that the other compute nodes accept (token-findings.ts has the rule). */
import type { Logger } from '../../../src/adapters/logger.ts';
import type { Doctor } from './doctor.ts';
import { having } from './groups.ts';
import { betterPeer, peersWithOtherTokens } from './token-findings.ts';

/** A load balancer's probes are about as far apart. */
const LOOK_MS = 2_000;

export class TokenWatch {
  readonly #doctor: Pick<Doctor, 'ownFacts' | 'factsOfRunning'>;
  readonly #logger: Logger;
  readonly #mayWithdraw: boolean;
  #timer: NodeJS.Timeout | null = null;
  #withdrawal: string | null = null;
  #warning: string | null = null;

  /** `mayWithdraw` is false if the operator has declared that this node's token settings replace the others'. */
  constructor(doctor: Pick<Doctor, 'ownFacts' | 'factsOfRunning'>, mayWithdraw: boolean, logger: Logger) {
    this.#doctor = doctor;
    this.#mayWithdraw = mayWithdraw;
    this.#logger = logger;
    this.#lookIn(0);
  }

  /** Why a load balancer should prefer the other compute nodes, or null. */
  get withdrawal(): string | null {
    return this.#withdrawal;
  }

  /** Null if the node agrees with the others, or has withdrawn. */
  get warning(): string | null {
    return this.#withdrawal === null ? this.#warning : null;
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
  }

  #lookIn(delayMs: number): void {
    this.#timer = setTimeout(async () => {
      await this.#look();
      if (this.#timer !== null) this.#lookIn(LOOK_MS);
    }, delayMs).unref();
  }

  async #look(): Promise<void> {
    const peers = having(await this.#doctor.factsOfRunning(), 'tokens');
    const { tokens } = await this.#doctor.ownFacts();
    if (tokens === null) return;
    const better = this.#mayWithdraw ? betterPeer(tokens, peers) : undefined;
    const other = better ?? peersWithOtherTokens(tokens, peers)[0];
    const warning =
      other === undefined ? null : `it refuses tokens that compute node ${other.computeId} accepts`;
    const withdrawal = better === undefined ? null : warning;
    if (withdrawal !== null && this.#withdrawal === null) {
      this.#logger.log('warn', `this compute node is not ready, because ${withdrawal}`, {
        nextStep: 'Give all compute nodes the same token keys. `tidemark status` shows how they differ.',
      });
    }
    this.#warning = warning;
    this.#withdrawal = withdrawal;
  }
}
