/**
 * A reader thread for a CoreHarness, simulated on the current thread. It runs the reads that the writer
 * offloads, over their shared pages. It refuses reads above VDL, which only the writer can serve.
 */
import { SharedPages } from '../../../compute-node/engine/cache/shared-pages.ts';
import { EngineCore } from '../../../compute-node/engine/worker/core.ts';
import type { Host } from '../../../compute-node/engine/worker/vfs/host.ts';
import { LongReads } from '../../../compute-node/engine/worker/scheduling/long-reads.ts';
import { SqliteLibrary } from '../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import type {
  FromWorker,
  OffloadedRead,
  PageResponse,
  ReadOutcome,
} from '../../../compute-node/engine/worker-messages.ts';
import type { EngineLimits } from '../../../compute-node/engine/api.ts';
import { compiledSqlite } from '../sqlite/compiled-sqlite.ts';
import { type CoreHarness, testLimits } from './core-harness.ts';
import { THREAD_FEATURES } from '../../../compute-node/features/thread-list.ts';

/** Treats every read as long. */
export class AllReadsAreLong extends LongReads {
  override has(): boolean {
    return true;
  }
}

export class ReaderBeside {
  /** The outcome of each offloaded read. */
  readonly outcomes: ReadOutcome[] = [];
  readonly #writer: CoreHarness;
  readonly #core: EngineCore;
  #outcome: ReadOutcome | null = null;
  #responses: PageResponse[] = [];

  private constructor(writer: CoreHarness, library: SqliteLibrary, limits: EngineLimits) {
    this.#writer = writer;
    writer.onOffload = (read) => this.#run(read);
    const host: Host = {
      nowMs: () => {
        writer.nowMs += writer.tickMs;
        return writer.nowMs;
      },
      vdl: () => writer.volume.vdl,
      isWritable: () => false,
      mtrBytesTaken: () => 0,
      wantUpdates: () => {},
      isInterrupted: (slot, run) => writer.interrupted.get(slot) === run,
      post: (message) => this.#take(message),
      flush: () => {},
      takeMessages: () => {},
      nextPageResponse: () => this.#responses.shift() ?? null,
    };
    this.#core = new EngineCore(library, host, {
      features: THREAD_FEATURES,
      limits,
      headLsn: writer.volume.headLsn,
      databaseName: 'test',
      readonlyReason: null,
      enforcesForeignKeys: true,
      pages: new SharedPages(writer.pages.buffers),
      role: 'reader',
    });
  }

  /** `writer` must have been created with LongReads. */
  static async create(writer: CoreHarness, limits: Partial<EngineLimits> = {}): Promise<ReaderBeside> {
    return new ReaderBeside(writer, await SqliteLibrary.load(await compiledSqlite()), {
      ...testLimits,
      ...limits,
    });
  }

  #run(read: OffloadedRead): ReadOutcome {
    const outcome = read.readPoint > this.#writer.volume.vdl ? 'refused' : this.#runDurable(read);
    this.outcomes.push(outcome);
    return outcome;
  }

  #runDurable(read: OffloadedRead): ReadOutcome {
    const output = this.#writer.output(read.run);
    this.#outcome = null;
    this.#core.accept({ kind: 'read', read });
    while (this.#outcome === null) {
      this.#core.turn(1_000);
      const { bytes } = output;
      if (bytes === 0) continue;
      output.bytes = 0;
      this.#core.accept({ kind: 'credit', connection: read.connection, run: read.run, bytes });
    }
    output.bytes = 0;
    return this.#outcome;
  }

  #take(message: FromWorker): void {
    switch (message.kind) {
      case 'read-ended':
        this.#outcome = message.outcome;
        return;
      case 'fetch':
        this.#responses.push(this.#writer.answer(message));
        return;
      case 'failed':
        throw new Error(message.stack ?? message.message);
      default:
        this.#writer.take(message);
    }
  }
}
