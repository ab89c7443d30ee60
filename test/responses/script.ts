/** Generates the requests that many streams send to one volume, one at a time. A seed always gives the same script. */
import { SeededRandom } from '../support/seeded-random.ts';
import {
  anyRead,
  anySchemaChange,
  anyWrite,
  STATES,
  type Stmt,
  schemaOf,
  type Template,
} from './statements.ts';

export const ROLES = ['schema', 'write', 'read'] as const;
export const NODES = ['compute-1', 'compute-2'] as const;

export interface Route {
  readonly transport: 'http' | 'ws';
  readonly protocol: '2' | '3' | '3-protobuf';
  /** The first node is the primary. */
  readonly node: (typeof NODES)[number];
  readonly role: (typeof ROLES)[number];
}

/** A request of a Hrana pipeline. The type `cursor` runs a batch through a cursor, and is alone in its exchange. */
export type Request = { readonly type: string; readonly [field: string]: unknown };

/** Over HTTP, this is one round trip. */
export interface Exchange extends Route {
  readonly stream: number;
  readonly requests: readonly Request[];
}

const SCENES = 45;
const CLOSE: Request = { type: 'close' };
const OWNER: Route = { transport: 'http', protocol: '2', node: NODES[0], role: 'schema' };

const execute = (stmt: Stmt | string): Request => ({
  type: 'execute',
  stmt: typeof stmt === 'string' ? { sql: stmt } : stmt,
});

export function scriptOf(seed: number): readonly Exchange[] {
  return new Script(new SeededRandom(seed)).write();
}

class Script {
  readonly #random: SeededRandom;
  readonly #exchanges: Exchange[] = [];
  readonly #reads: Template[] = [];
  readonly #writes: Template[] = [];
  #streams = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  write(): readonly Exchange[] {
    // Given statistics, the SQLite connection that has changed a table plans differently from the others, and a stream
    // may get any of them. So a script has either statistics or schema changes.
    const isAnalyzed = this.#random.chance(0.3);
    const schema = [...schemaOf(this.#random), ...(isAnalyzed ? ['ANALYZE'] : [])];
    this.#open(OWNER)({ type: 'sequence', sql: `BEGIN; ${schema.join('; ')}; COMMIT` }, CLOSE);
    const scenes = [
      this.#repeat,
      this.#repeat,
      this.#repeat,
      isAnalyzed ? this.#repeat : this.#changeSchema,
      this.#batch,
      this.#transaction,
      this.#leaveState,
      this.#leaveState,
    ];
    for (let i = 0; i < SCENES; i += 1) this.#random.pick(scenes).call(this, this.#route());
    const tables = ['users', 'posts', 'options', 'events'];
    this.#open(OWNER)(...tables.map((table) => execute(`SELECT * FROM ${table}`)), CLOSE);
    return this.#exchanges;
  }

  #repeat(route: Route): void {
    const template = this.#template();
    for (let i = 0; i < 7; i += 1) this.#call(this.#random.chance(0.7) ? route : this.#route(), template());
  }

  /** A change that is rolled back gives its schema version to the next one. */
  #changeSchema(route: Route): void {
    const reads = () => [
      ...['users', 'feed', 'options'].map((table) => execute(`SELECT * FROM ${table} LIMIT 1`)),
      ...this.#reads.slice(-2).map((template) => execute(template())),
    ];
    const change = (): Request => ({ type: 'sequence', sql: anySchemaChange(this.#random) });
    const lasting = this.#open(route);
    lasting(...reads());
    const changer = this.#open({ ...this.#route(), role: 'schema' });
    if (this.#random.chance(0.4))
      changer(execute('BEGIN IMMEDIATE'), change(), ...reads(), execute('ROLLBACK'));
    changer(change(), CLOSE);
    lasting(...reads(), CLOSE);
    this.#open(route)(...reads(), CLOSE);
  }

  #batch(route: Route): void {
    const templates = [this.#template(), this.#template()];
    const stmts = Array.from({ length: 4 }, () => this.#random.pick(templates)());
    const ok = (step: number): object => ({ type: 'ok', step });
    const atomic = [
      { stmt: { sql: this.#begin() } },
      ...[...stmts, { sql: 'COMMIT' }].map((stmt, i) => ({ condition: ok(i), stmt })),
      { condition: { type: 'not', cond: ok(stmts.length + 1) }, stmt: { sql: 'ROLLBACK' } },
    ];
    const batch = { steps: this.#random.chance(0.6) ? atomic : stmts.map((stmt) => ({ stmt })) };
    const send = this.#open(route);
    send({ type: route.protocol !== '2' && this.#random.chance(0.5) ? 'cursor' : 'batch', batch });
    send(CLOSE);
  }

  /** Other streams read in between. The transaction may be left open. */
  #transaction(route: Route): void {
    const send = this.#open(route);
    const read = this.#template(0);
    send(execute(this.#begin()), execute(read()));
    for (let i = 0; i < 2; i += 1) {
      send(execute(this.#template(0.7)()), execute(read()));
      this.#call(route, read());
    }
    if (route.protocol !== '2') send({ type: 'get_autocommit' });
    send(...this.#random.pick([['COMMIT'], ['COMMIT'], ['ROLLBACK'], []]).map(execute), CLOSE);
  }

  /** A setting is never alone in its call, because releases differ in which of those they refuse. */
  #leaveState(route: Route): void {
    const [leave, show] = this.#random.pick(STATES);
    const send = this.#open(route);
    if (this.#random.chance(0.5)) send(execute(leave), execute(show), execute('SELECT 1'), CLOSE);
    else {
      send(execute(leave), execute('SELECT 1'));
      if (!show.startsWith('INSERT')) this.#call(route, { sql: show });
      send(execute(show), CLOSE);
    }
    const rights = [
      'UPDATE users SET data = 1 WHERE id < 0',
      'CREATE INDEX probe ON events (what)',
      'DROP INDEX probe',
    ];
    for (const role of ROLES.slice(ROLES.indexOf(route.role))) {
      const probes = [show, 'COMMIT', ...(this.#random.chance(0.4) ? rights : [])];
      this.#open({ ...route, role })(...probes.map(execute), CLOSE);
    }
  }

  /** Runs one statement on a new stream, as one of the client libraries would. */
  #call(route: Route, stmt: Stmt): void {
    const send = this.#open(route);
    const { sql, ...rest } = stmt;
    if (this.#random.chance(0.7)) send(execute(stmt), CLOSE);
    else if (route.protocol === '2') {
      const id = { sql_id: 1 };
      send(
        { type: 'store_sql', ...id, sql },
        { type: 'execute', stmt: { ...id, ...rest } },
        { type: 'close_sql', ...id },
        CLOSE,
      );
    } else {
      send({ type: 'describe', sql });
      send({ type: 'cursor', batch: { steps: [{ stmt }] } });
      send(CLOSE);
    }
  }

  #template(writeShare = 0.25): Template {
    const [known, make] = this.#random.chance(writeShare) ? [this.#writes, anyWrite] : [this.#reads, anyRead];
    if (known.length > 0 && this.#random.chance(0.25)) return this.#random.pick(known);
    known.push(make(this.#random));
    return known.at(-1)!;
  }

  #begin(): string {
    return `BEGIN ${this.#random.pick(['IMMEDIATE', 'IMMEDIATE', 'DEFERRED', 'CONCURRENT', 'TRANSACTION READONLY'])}`;
  }

  #route(): Route {
    const random = this.#random;
    return {
      transport: random.chance(0.65) ? 'http' : 'ws',
      protocol: random.pick(['2', '3', '3-protobuf'] as const),
      node: NODES[random.chance(0.7) ? 0 : 1],
      role: random.chance(0.6) ? 'schema' : random.pick(ROLES),
    };
  }

  #open(route: Route): (...requests: Request[]) => void {
    const stream = ++this.#streams;
    return (...requests) => void this.#exchanges.push({ ...route, stream, requests });
  }
}
