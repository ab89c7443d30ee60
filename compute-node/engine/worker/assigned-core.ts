/** One volume in a SQL thread: its assignment, its waiting messages, and its core, which is built at the first claim. */
import { AssignmentClaim } from '../pool/assignment.ts';
import type { AssignmentSetup } from '../thread-messages.ts';
import { SharedState } from '../shared-state.ts';
import type { ThreadRole, ToWorker } from '../worker-messages.ts';
import { EngineCore } from './core.ts';
import { LongReads } from './scheduling/long-reads.ts';
import type { SqliteLibrary } from './sqlite/sqlite-library.ts';
import { type CacheView, openCacheView } from './thread/cache-view.ts';
import { AssignmentHost, type ThreadServices } from './thread/assignment-host.ts';
import type { ThreadFeature } from './thread-feature.ts';

/**
 * Buffered responses are posted after this long, so that the main thread can process them in parallel. Each
 * post costs both threads more than a small transaction does, and concurrent writers wait for one another
 * anyway (ADR 10).
 */
const TIME_SLICE_MS = 2;
const COUNTERS = [
  'cacheHits',
  'cacheFileHits',
  'cacheMisses',
  'statements',
  'commits',
  'replays',
  'conflicts',
] as const;

export class AssignedCore {
  readonly id: number;
  readonly host: AssignmentHost;
  readonly cache: CacheView;
  inbox: ToWorker[] = [];
  core: EngineCore | null = null;
  readonly #setup: Pick<AssignmentSetup, 'volume' | 'restoration'>;
  readonly #features: readonly ThreadFeature[];
  readonly #claim: AssignmentClaim;
  readonly #shared: SharedState;
  /** The counts that this core has added to those of the volume's earlier assignments. */
  readonly #published: number[] = COUNTERS.map(() => 0);

  constructor(
    { assignment, cell, shared, cache, volume, restoration }: AssignmentSetup,
    thread: ThreadServices,
    features: readonly ThreadFeature[],
  ) {
    this.id = assignment;
    this.#setup = { volume, restoration };
    this.#features = features;
    this.#claim = new AssignmentClaim(cell);
    this.#shared = new SharedState(shared);
    this.cache = openCacheView(cache, () => thread.takePosts());
    this.host = new AssignmentHost(assignment, this.#shared, thread, () => this.#deliver());
  }

  get hasWaitingClient(): boolean {
    const { inbox, host, core } = this;
    return (
      core?.hasReady === true || host.pageResponses.length > 0 || inbox.some(({ kind }) => kind !== 'news')
    );
  }

  claim(): boolean {
    this.host.checks = 0;
    return this.#claim.claim();
  }

  /** Gives the claimed volume one time slice, and posts its output. After 'broken', the thread must do nothing more. */
  turn(lib: SqliteLibrary, role: ThreadRole, takesMessages: boolean): 'rested' | 'busy' | 'ended' | 'broken' {
    if (this.#claim.hasEnded) return this.#abandon();
    const { host } = this;
    host.lap();
    this.core ??= this.#build(lib, role);
    const { core } = this;
    if (takesMessages) this.#deliver();
    core.turn(TIME_SLICE_MS);
    if (core.hasFailed) return 'broken';
    this.#publish(core);
    const state = core.tryRest();
    if (state === null) {
      host.flush();
      return this.#claim.hasEnded ? this.#abandon() : 'busy';
    }
    host.countWork();
    const number = this.#claim.rest();
    if (number === null) return this.#abandon();
    host.report({ number, clients: state.clients, memory: state.memory });
    return 'rested';
  }

  /** Moves the pages of a volume at rest to its shared cache, where its next assignment finds them. */
  tidy(): 'done' | 'early' | 'broken' {
    const { core } = this;
    if (core?.isDurable === false) return 'early';
    if (core === null || !this.#claim.beginTidying()) return 'done';
    core.tidy();
    this.#shared.set('submittedPages', 0);
    return this.#claim.endTidying() ? 'done' : 'broken';
  }

  close(): void {
    this.core?.closeHandles();
    this.cache.close();
  }

  #abandon(): 'ended' | 'broken' {
    return this.core?.abandon() !== false && this.#claim.release() ? 'ended' : 'broken';
  }

  #build(lib: SqliteLibrary, role: ThreadRole): EngineCore {
    const { volume, restoration } = this.#setup;
    const core = new EngineCore(lib, this.host, {
      ...volume,
      restoration,
      features: this.#features,
      pages: this.cache.pages,
      role,
      ...(role === 'writer' ? { longReads: new LongReads() } : {}),
    });
    if (role === 'reader') {
      this.host.post({ kind: 'ready' });
      this.host.flush();
    }
    return core;
  }

  #deliver(): void {
    const { inbox } = this;
    if (inbox.length === 0) return;
    this.inbox = [];
    this.host.taken += inbox.length;
    for (const message of inbox) this.core?.accept(message);
  }

  #publish({ statistics }: EngineCore): void {
    const shared = this.#shared;
    COUNTERS.forEach((name, i) => {
      const added = statistics[name] - (this.#published[i] as number);
      if (added > 0) shared.add(name, added);
      this.#published[i] = statistics[name];
    });
    shared.set('lowestReadPoint', statistics.lowestReadPoint);
    shared.set('submittedPages', statistics.submittedPages);
    if (statistics.databasePages > 0) shared.set('databasePages', statistics.databasePages);
    shared.set('openTransactions', statistics.openTransactions);
    shared.set('writerLockWanted', statistics.isWriterLockWanted ? 1 : 0);
    this.host.isWriting ||= statistics.openTransactions > 0;
  }
}
