/**
 * Plans the clients' requests at random. Keys are used only for a while, so that lists stay short. Each
 * element and value is used once.
 */
import type { SeededRandom } from '../../support/seeded-random.ts';
import { ACCOUNTS, BULK_BODY_BYTES, type PlannedRead, type PlannedRequest } from './objects.ts';

const LISTS_ALIVE = 6;
const ELEMENTS_PER_LIST = 40;
const REGISTERS = 4;
/** Longer than a page. */
const LARGE_BODY_BYTES = 20_000;
const SMALL_BODY_BYTES = 400;

export type PlannedReading = Extract<PlannedRequest, { kind: 'read' }>;
export type PlannedWriting = Extract<PlannedRequest, { kind: 'write' }>;

/** A source of unique numbers that the clients of one workload share. */
export class Numbers {
  #last = 0;

  next(): number {
    this.#last += 1;
    return this.#last;
  }

  /** The generation of the lists that are in use now. */
  get era(): number {
    return Math.floor(this.#last / (LISTS_ALIVE * ELEMENTS_PER_LIST));
  }
}

export class RequestPlanner {
  readonly #random: SeededRandom;
  readonly #numbers: Numbers;
  readonly #client: string;

  constructor(random: SeededRandom, numbers: Numbers, client: string) {
    this.#random = random;
    this.#numbers = numbers;
    this.#client = client;
  }

  /** Plans a transaction that writes and also reads. */
  changes(): PlannedRequest[] {
    const random = this.#random;
    const planner: PlannedRequest[] = [];
    const parts = 1 + random.below(4);
    for (let part = 0; part < parts; part += 1) {
      if (random.chance(0.35)) planner.push(this.look());
      planner.push(...this.#change());
    }
    if (random.chance(0.3)) planner.push(this.look());
    if (random.chance(0.4)) planner.push(this.#scratch());
    return planner;
  }

  /** Plans a write of one statement. */
  change(): PlannedWriting {
    return this.#random.chance(0.5) ? this.#append() : this.#write(this.#register());
  }

  look(): PlannedReading {
    const random = this.#random;
    const kind = random.below(10);
    if (kind < 5) return read({ kind: 'read-list', key: this.#list() });
    if (kind < 9) return read({ kind: 'read-register', key: this.#register() });
    return read({ kind: 'read-accounts' });
  }

  looks(): PlannedReading[] {
    return Array.from({ length: 2 + this.#random.below(4) }, () => this.look());
  }

  #change(): PlannedRequest[] {
    const random = this.#random;
    const kind = random.below(10);
    if (kind < 4) return [this.#append()];
    if (kind < 6) {
      const key = this.#register();
      return random.chance(0.5)
        ? [read({ kind: 'read-register', key }), this.#write(key)]
        : [this.#write(key)];
    }
    const [from, to] = [random.pick(ACCOUNTS), random.pick(ACCOUNTS)];
    const operation = { kind: 'transfer', from, to, amount: 1 + random.below(20) } as const;
    // The appended element reveals whether the transfer happened.
    return [{ kind: 'write', operation, bodyBytes: 0 }, this.#append()];
  }

  #append(): PlannedWriting {
    const draw = this.#random.next();
    const largeBytes = draw < 0.01 ? BULK_BODY_BYTES : LARGE_BODY_BYTES;
    const bodyBytes = draw < 0.03 ? largeBytes : this.#random.below(SMALL_BODY_BYTES);
    const operation = { kind: 'append', key: this.#list(), element: this.#numbers.next() } as const;
    return { kind: 'write', operation, bodyBytes };
  }

  #write(key: string): PlannedWriting {
    return { kind: 'write', operation: { kind: 'write', key, value: this.#numbers.next() }, bodyBytes: 0 };
  }

  #list(): string {
    const which = this.#random.below(LISTS_ALIVE);
    return `${which % 2 === 0 ? 'rows' : 'text'}-${this.#numbers.era}-${which}`;
  }

  #register(): string {
    return `register-${this.#random.below(REGISTERS)}`;
  }

  #scratch(): PlannedRequest {
    const random = this.#random;
    const statement = random.chance(0.2)
      ? { sql: 'DELETE FROM scratch WHERE client = ? AND id % 3 = 0', args: [this.#client] }
      : {
          sql: 'INSERT INTO scratch(client, body) VALUES (?, ?)',
          args: [this.#client, random.id(4 + random.below(200))],
        };
    return { kind: 'none', statement };
  }
}

function read(wanted: PlannedRead): PlannedReading {
  return { kind: 'read', wanted };
}
