/**
 * The in-process client, which calls a volume's sessions directly without a wire protocol. Errors, rows and
 * transactions behave as in `@libsql/client`. in-process.ts starts the compute node that it uses.
 */
import type { Statement } from '../compute-node/engine/api.ts';
import { type Consistency, STRONG } from '../compute-node/session/consistency.ts';
import { splitSettings } from '../compute-node/session/pragma-settings.ts';
import type { Sessions } from '../compute-node/session/sessions.ts';
import { connector, type ResolveVolume } from '../compute-node/session/volume-sessions.ts';
import { assert } from '../src/base/assert.ts';
import { refuseUnknownOptions } from '../src/base/unknown-names.ts';
import { type Lsn, NO_LSN } from '../src/log/lsn.ts';
import { toStatement, wellFormed } from './arguments.ts';
import { beginStep, plainStep, requireStep, resultsOf, transactionSteps } from './batch.ts';
import { libsqlError, toClientError } from './convert-errors.ts';
import { resultSetOf, runBatch } from './run-batch.ts';
import { clientClosed, leavesNoSessionState, Streams } from './streams.ts';
import { StreamTransaction } from './transaction.ts';
import type {
  Client,
  InArgs,
  InStatement,
  IntMode,
  NewVolumeOptions,
  ResultSet,
  Transaction,
  TransactionMode,
  VolumeOptions,
} from './types.ts';
import type { ClientFeature, ClientParts } from './feature.ts';

/** The parts of an in-process compute node that its clients use. */
export interface ClientNode {
  readonly sessions: Sessions;
  readonly resolveVolume: ResolveVolume;
  /** Returns the compute node itself, for the methods of features. */
  readonly computeNode: ClientParts['node'];
  createVolume(name: string, options: NewVolumeOptions): Promise<void>;
  /** Closes the node and releases its volumes. */
  close(): Promise<void>;
}

export interface ClientSettings {
  readonly volume: string;
  readonly intMode: IntMode;
  readonly concurrency: number;
  readonly level: Consistency['level'];
}

export interface InProcessOptions {
  readonly settings: ClientSettings;
  readonly features: readonly ClientFeature[];
  readonly node: Promise<ClientNode>;
  /** Reopens the node. It is null if another client owns the node. */
  readonly reopen: (() => Promise<ClientNode>) | null;
}

const FOREIGN_KEYS_OFF = plainStep('PRAGMA foreign_keys=off');
const FOREIGN_KEYS_ON = plainStep('PRAGMA foreign_keys=on');

export class InProcessClient implements Client {
  readonly protocol = 'tidemark';
  readonly #settings: ClientSettings;
  readonly #features: readonly ClientFeature[];
  readonly #reopen: (() => Promise<ClientNode>) | null;
  #node: Promise<ClientNode>;
  #streams: Promise<Streams>;
  /** The resolved value of `#streams`, cached so that a call need not await it. */
  #ready: Streams | null = null;
  #isClosed = false;
  #closing: Promise<void> | null = null;
  /** Ends the features' work when the client is closed. */
  #closeSignal = new AbortController();
  /** The highest LSN that any result has depended on. `session` reads must include it. */
  #seenLsn: Lsn = NO_LSN;

  constructor({ settings, features, node, reopen }: InProcessOptions) {
    this.#settings = settings;
    this.#features = features;
    this.#reopen = reopen;
    this.#node = node;
    this.#streams = this.#openStreams();
    const parts: ClientParts = {
      volume: () => splitSettings(settings.volume)[0],
      node: async () => (await this.#node).computeNode(),
      closeSignal: () => this.#closeSignal.signal,
      isClosed: () => this.#isClosed,
    };
    for (const feature of features) Object.assign(this, feature.methods?.(parts));
  }

  get closed(): boolean {
    return this.#isClosed;
  }

  /** Resolves when the volume is open, or rejects with the error from opening it. */
  async opened(): Promise<this> {
    try {
      const streams = await this.#streams;
      const stream = streams.take();
      let isClean = false;
      try {
        await stream.open();
        isClean = true;
      } finally {
        streams.giveBack(stream, isClean);
      }
      return this;
    } catch (error) {
      throw toClientError(error);
    }
  }

  async execute(stmt: InStatement, args?: InArgs): Promise<ResultSet> {
    try {
      const streams = this.#ready ?? (await this.#awaitStreams());
      const statement = toStatement(
        typeof stmt === 'string' && args !== undefined ? { sql: stmt, args } : stmt,
      );
      let isAutocommit = false;
      const outcome = await streams.use(
        async (stream) => {
          const ran = await runBatch(stream, [{ statement, condition: null }], this.#consistency());
          ({ isAutocommit } = ran);
          this.#note(ran.lsn);
          // A PRAGMA that has failed must not be kept.
          if (ran.steps[0]?.kind === 'failed' && !leavesNoSessionState(statement.sql))
            throw libsqlError(ran.steps[0].error);
          return ran;
        },
        () => isAutocommit && leavesNoSessionState(statement.sql),
      );
      const [step] = outcome.steps;
      if (step?.kind === 'failed') throw libsqlError(step.error);
      assert(step !== undefined, 'a batch of one step returned no outcome');
      return resultSetOf(step, this.#settings.intMode);
    } catch (error) {
      throw toClientError(error);
    }
  }

  async batch(
    stmts: (InStatement | [string, InArgs?])[],
    mode: TransactionMode = 'deferred',
  ): Promise<ResultSet[]> {
    return this.#batch(stmts, mode, false);
  }

  async migrate(stmts: InStatement[]): Promise<ResultSet[]> {
    return this.#batch(stmts, 'deferred', true);
  }

  async transaction(mode: TransactionMode = 'write'): Promise<Transaction> {
    try {
      const streams = this.#ready ?? (await this.#awaitStreams());
      const stream = streams.take();
      try {
        return new StreamTransaction({
          stream,
          mode,
          intMode: this.#settings.intMode,
          consistency: () => this.#consistency(),
          onSeen: (lsn) => this.#note(lsn),
          release: (used, isClean) => streams.giveBack(used, isClean),
        });
      } catch (error) {
        streams.giveBack(stream, true);
        throw error;
      }
    } catch (error) {
      throw toClientError(error);
    }
  }

  async executeMultiple(sql: string): Promise<void> {
    try {
      const streams = this.#ready ?? (await this.#awaitStreams());
      const script = wellFormed(sql);
      const { lsn } = await streams.use(
        (stream) => stream.runScript(script, this.#consistency()),
        () => false,
      );
      this.#note(lsn);
    } catch (error) {
      throw toClientError(error);
    }
  }

  async sync(): Promise<undefined> {
    if (this.#isClosed) throw clientClosed();
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#ready = null;
    this.#closeSignal.abort();
    this.#closing ??= this.#close();
    return this.#closing;
  }

  reconnect(): void {
    const reopen = this.#reopen;
    const before = this.close();
    this.#node = reopen === null ? this.#node : before.catch(() => undefined).then(reopen);
    this.#streams = this.#openStreams();
    this.#closing = null;
    this.#closeSignal = new AbortController();
    this.#isClosed = false;
  }

  volume(name: string, options: VolumeOptions = {}): Client {
    try {
      refuseUnknownOptions('volume()', options, { intMode: true, consistency: true });
    } catch (error) {
      throw toClientError(error);
    }
    const { intMode, consistency } = options;
    const { intMode: ownMode, level, concurrency } = this.#settings;
    return new InProcessClient({
      settings: { volume: name, intMode: intMode ?? ownMode, level: consistency ?? level, concurrency },
      features: this.#features,
      node: this.#isClosed ? Promise.reject(clientClosed()) : this.#node,
      reopen: null,
    });
  }

  async createVolume(name: string, options: NewVolumeOptions = {}): Promise<void> {
    if (this.#isClosed) throw clientClosed();
    try {
      refuseUnknownOptions('createVolume()', options, { foreignKeys: true });
      await (await this.#node).createVolume(name, options);
    } catch (error) {
      throw toClientError(error);
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #batch(
    stmts: readonly (InStatement | [string, InArgs?])[],
    mode: TransactionMode,
    withoutForeignKeys: boolean,
  ): Promise<ResultSet[]> {
    try {
      const streams = this.#ready ?? (await this.#awaitStreams());
      const statements: Statement[] = stmts.map((stmt) => toStatement(stmt));
      const first = withoutForeignKeys ? [FOREIGN_KEYS_OFF, beginStep(mode)] : [beginStep(mode)];
      const steps = transactionSteps(first, statements);
      if (withoutForeignKeys) steps.push(FOREIGN_KEYS_ON);
      let isAutocommit = false;
      const outcome = await streams.use(
        async (stream) => {
          const ran = await runBatch(stream, steps, this.#consistency());
          ({ isAutocommit } = ran);
          return ran;
        },
        () => isAutocommit && !withoutForeignKeys && statements.every(({ sql }) => leavesNoSessionState(sql)),
      );
      this.#note(outcome.lsn);
      requireStep(outcome, first.length - 1);
      const results = resultsOf(outcome, first.length, statements.length, this.#settings.intMode);
      requireStep(outcome, first.length + statements.length);
      return results;
    } catch (error) {
      throw toClientError(error);
    }
  }

  #openStreams(): Promise<Streams> {
    const { volume: address, concurrency } = this.#settings;
    const opening = this.#node.then(({ sessions, resolveVolume }) => {
      const [volume, ofUrl] = splitSettings(address);
      const streams = new Streams({
        sessions,
        volume,
        ofUrl,
        connect: connector(resolveVolume, volume),
        concurrency,
      });
      if (this.#streams === opening && !this.#isClosed) this.#ready = streams;
      return streams;
    });
    opening.catch(() => undefined);
    return opening;
  }

  async #awaitStreams(): Promise<Streams> {
    if (this.#isClosed) throw clientClosed();
    return this.#streams;
  }

  async #close(): Promise<void> {
    const [streams, node] = await Promise.allSettled([this.#streams, this.#node]);
    if (streams.status === 'fulfilled') await streams.value.close();
    if (node.status === 'fulfilled' && this.#reopen !== null) await node.value.close();
  }

  #consistency(): Consistency {
    const { level } = this.#settings;
    return level === 'session' ? { level, minLsn: this.#seenLsn } : LEVELS[level];
  }

  #note(lsn: Lsn): void {
    if (lsn > this.#seenLsn) this.#seenLsn = lsn;
  }
}

const LEVELS = {
  strong: STRONG,
  snapshot: { level: 'snapshot', minLsn: NO_LSN },
} as const satisfies Record<string, Consistency>;
