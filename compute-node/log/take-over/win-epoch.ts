/**
 * Accesses the two registers that a takeover needs, by running proposers (src/register/proposer.ts) over the
 * takeover's calls.
 *
 * The takeover holds the manifest register. Its ballot is the epoch, and once that is won it can commit
 * successive versions until it meets a higher promise. The retention register is shared and is only read
 * here, with a ballot of our own if the acceptors disagree.
 */
import { assert, assertNever } from '../../../src/base/assert.ts';
import { LAST_RESORT, TidemarkError } from '../../../src/base/errors.ts';
import type { Epoch } from '../../../src/log/epoch.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import type { RegisterPrepareReply } from '../../../src/messages/registers.ts';
import {
  movedFrom,
  type RegisterPlace,
  registerKey,
  type VolumeRegister,
} from '../../../src/register/place.ts';
import {
  agreedContent,
  type FailedProposal,
  Proposer,
  type ProposerEffect,
  type ProposerEvent,
  type RegisterContent,
  type RegisterOperation,
} from '../../../src/register/proposer.ts';
import type { Calls } from './calls.ts';

/** The pause before retrying acceptors that did not respond. */
const RETRY_PAUSE_MS = 150;

interface RegisterContext {
  readonly clusterId: string;
  readonly epoch: Epoch;
  readonly openerId?: string | undefined;
  readonly calls: Calls;
  readonly onDeposed: (promised: Epoch, by: string) => void;
}

interface Outcomes {
  readonly onDone: (content: RegisterContent) => void;
  readonly onFailed: (failure: FailedProposal) => void;
}

/**
 * Wins the manifest register with the epoch. It starts at the location in the name register and follows
 * tombstones. Each tombstone is committed under our epoch before the new location is contacted, so that the
 * tombstone's author can continue only there.
 */
export class ManifestRegister {
  readonly #context: RegisterContext;
  readonly #volume: VolumeId;
  #place: RegisterPlace;
  #held: HeldRegister;
  /** The value from the last tombstone, which is the initial value at the new location. */
  #before: Uint8Array | null = null;
  #tested: { readonly value: Uint8Array | null; readonly moved: ReturnType<typeof movedFrom> } = {
    value: null,
    moved: null,
  };

  constructor(context: RegisterContext, volume: VolumeId, place: RegisterPlace) {
    this.#context = context;
    this.#volume = volume;
    this.#place = place;
    this.#held = this.#heldAt(place);
  }

  get place(): RegisterPlace {
    return this.#place;
  }
  /** The content found on winning the epoch, or null until then. `value` is null if it was never written. */
  get learned(): { readonly value: Uint8Array | null } | null {
    const { learned } = this.#held;
    if (learned === null || this.#movedTo() !== null) return null;
    return { value: learned.value ?? this.#before };
  }
  get isCommitted(): boolean {
    return this.learned !== null && this.#held.isCommitted;
  }
  get version(): number {
    return this.#held.version;
  }
  get problem(): string {
    return this.#held.problem;
  }

  decide(): void {
    this.#held.decide();
    const moved = this.#held.isCommitted ? this.#movedTo() : null;
    if (moved === null) return;
    this.#before = moved.value;
    this.#place = moved.place;
    this.#held = this.#heldAt(moved.place);
    this.decide();
  }

  propose(value: Uint8Array): void {
    this.#held.propose(value);
  }

  /** Every event of a takeover asks this, and the test reads the whole value. */
  #movedTo(): ReturnType<typeof movedFrom> {
    const value = this.#held.learned?.value ?? null;
    if (this.#tested.value !== value) this.#tested = { value, moved: movedFrom(this.#place, value) };
    return this.#tested.moved;
  }

  #heldAt(place: RegisterPlace): HeldRegister {
    return new HeldRegister(this.#context, registerKey('manifest', this.#volume, place), place.members);
  }
}

/** A register at one location, acquired with the epoch as the ballot. */
class HeldRegister {
  readonly #context: RegisterContext;
  readonly #key: string;
  readonly #run: (event: ProposerEvent) => void;
  #state: 'new' | 'acquiring' | 'held' | 'proposing' | 'waiting' | 'failed' = 'new';
  #learned: RegisterContent | null = null;
  #version = 0;
  #retryAtMs = 0;
  #problem: TidemarkError | null = null;

  constructor(context: RegisterContext, key: string, members: readonly NodeId[]) {
    this.#context = context;
    this.#key = key;
    this.#run = runProposer(
      context,
      key,
      members,
      { kind: 'acquire', ballot: context.epoch },
      {
        onDone: (content) => {
          this.#learned ??= content;
          this.#version = content.version;
          this.#state = 'held';
        },
        onFailed: (failure) => this.#onFailed(failure),
      },
    );
  }

  /** The committed content found on winning the epoch, or null until then. */
  get learned(): RegisterContent | null {
    return this.#learned;
  }
  /** True if the epoch is won and no proposal is in flight. */
  get isCommitted(): boolean {
    return this.#state === 'held';
  }
  /** The version of the last committed value. */
  get version(): number {
    return this.#version;
  }
  get problem(): string {
    return this.#problem?.message ?? 'no response yet';
  }

  /** Starts acquiring the register, or retries a proposal that had no quorum. Throws if it cannot retry. */
  decide(): void {
    if (this.#state === 'new') {
      this.#state = 'acquiring';
      this.#run({ kind: 'start' });
    } else if (this.#state === 'waiting' && this.#context.calls.nowMs >= this.#retryAtMs) {
      this.#state = 'proposing';
      this.#run({ kind: 'retry' });
    } else if (this.#state === 'failed' && this.#problem !== null) {
      throw this.#problem;
    }
  }

  propose(value: Uint8Array): void {
    assert(this.#state === 'held', `proposed a manifest while ${this.#state}`);
    this.#state = 'proposing';
    this.#run({ kind: 'propose', value });
  }

  #onFailed({ code, promised, message }: FailedProposal): void {
    const isProposal = this.#state === 'proposing';
    this.#state = 'failed';
    if (code === 'STALE_EPOCH' && promised !== null && promised.number >= this.#context.epoch.number) {
      this.#context.onDeposed(promised, 'its manifest register');
    } else if (isProposal && code !== 'CORRUPT') {
      this.#state = 'waiting';
      this.#retryAtMs = this.#context.calls.nowMs + RETRY_PAUSE_MS;
    }
    this.#problem = registerError(this.#key, code, message);
  }
}

/**
 * Reads a volume register that other nodes may be changing or moving. Retries until it has a committed value.
 */
export class RegisterReader {
  readonly #context: RegisterContext;
  readonly #register: VolumeRegister;
  readonly #volume: VolumeId;
  #place: RegisterPlace;
  /** The value from the last tombstone, which is the initial value at the new location. */
  #before: Uint8Array | null = null;
  #attempts = 0;
  /** The number of the highest ballot that has blocked a read. */
  #highest = 0;
  #isReading = false;
  #nextAtMs = 0;
  #problem: TidemarkError | null = null;
  /** The committed content (version 0 if it was never written), or null while it is unknown. */
  result: RegisterContent | null = null;

  constructor(context: RegisterContext, register: VolumeRegister, volume: VolumeId, place: RegisterPlace) {
    this.#context = context;
    this.#register = register;
    this.#volume = volume;
    this.#place = place;
  }

  get problem(): string {
    return this.#problem?.message ?? 'no response yet';
  }

  /** `peeksOf` returns the peeks at the first location that other calls have carried, or null to wait for them. */
  decide(peeksOf: (acceptors: readonly NodeId[]) => readonly RegisterPrepareReply[] | null = () => []): void {
    if (this.#attempts === 0) {
      const peeks = peeksOf(this.#place.members);
      if (peeks === null) return;
      this.#attempts = 1;
      const agreed = agreedContent(peeks);
      if (agreed !== null) this.#onRead(agreed);
    }
    if (this.result !== null || this.#isReading || this.#context.calls.nowMs < this.#nextAtMs) return;
    this.#isReading = true;
    this.#attempts += 1;
    const key = registerKey(this.#register, this.#volume, this.#place);
    const run = runProposer(
      this.#context,
      key,
      this.#place.members,
      { kind: 'read', ballot: this.#nextBallot() },
      {
        onDone: (content) => this.#onRead(content),
        onFailed: ({ code, promised, message }) => {
          this.#isReading = false;
          this.#highest = Math.max(this.#highest, promised?.number ?? 0);
          this.#nextAtMs = this.#context.calls.nowMs + RETRY_PAUSE_MS;
          this.#problem = registerError(key, code, message);
        },
      },
    );
    run({ kind: 'start' });
  }

  #onRead(content: RegisterContent): void {
    const moved = movedFrom(this.#place, content.value);
    if (moved === null) {
      this.result = { ...content, value: content.value ?? this.#before };
      return;
    }
    this.#before = moved.value;
    this.#place = moved.place;
    this.#isReading = false;
  }

  /** Returns a unique ballot, made from the epoch's random id and the attempt count. */
  #nextBallot(): Epoch {
    const { epoch } = this.#context;
    return {
      number: Math.max(epoch.number, this.#highest + 1),
      writerId: `${epoch.writerId}.${this.#attempts}`,
    };
  }
}

/** Drives one proposer over the takeover's calls. Returns the function that feeds it events. */
function runProposer(
  context: RegisterContext,
  key: string,
  members: readonly NodeId[],
  operation: RegisterOperation,
  outcomes: Outcomes,
): (event: ProposerEvent) => void {
  const { calls, clusterId } = context;
  const openerId = operation.kind === 'acquire' ? context.openerId : undefined;
  const proposer = new Proposer(members, operation);
  const step = (event: ProposerEvent): void => {
    for (const effect of proposer.step(event)) execute(effect);
  };
  const execute = (effect: ProposerEffect): void => {
    switch (effect.kind) {
      case 'prepare': {
        const { node, ballot } = effect;
        calls.send(node, 'registerPrepare', { clusterId, key, ballot, openerId }, (outcome) =>
          step(
            outcome.ok
              ? { kind: 'prepare-reply', node, ballot, reply: outcome.body }
              : { kind: 'call-failed', node, ballot, version: null },
          ),
        );
        return;
      }
      case 'accept': {
        const { node, ballot, version, value } = effect;
        calls.send(node, 'registerAccept', { clusterId, key, ballot, version, value }, (outcome) =>
          step(
            outcome.ok
              ? { kind: 'accept-reply', node, ballot, version, reply: outcome.body }
              : { kind: 'call-failed', node, ballot, version },
          ),
        );
        return;
      }
      case 'done':
        outcomes.onDone(effect.content);
        return;
      case 'failed':
        outcomes.onFailed(effect);
        return;
      default:
        assertNever(effect, 'proposer effect');
    }
  };
  return step;
}

function registerError(key: string, code: FailedProposal['code'], message: string): TidemarkError {
  if (code === 'CORRUPT') {
    return new TidemarkError('CORRUPT', `register ${key}: ${message}`, {
      nextStep: 'Do not modify the data directories of the storage nodes, and report this error.',
    });
  }
  return new TidemarkError('NO_QUORUM', `register ${key}: ${message}`, {
    nextStep: `Start the storage nodes that did not respond, or check the network connection to them, then retry. ${LAST_RESORT}`,
  });
}
