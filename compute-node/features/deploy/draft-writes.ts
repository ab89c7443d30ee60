/**
 * Records in green's mode which statements of its migration can write rows. One that changes no row in green leaves no
 * other trace, and would still change rows that blue gets later. rules/uncovered.ts judges the record.
 *
 * Invariant: a statement is recorded before it runs, so the record may list too much, and never too little.
 */
import { deploymentOf, type OtherMember } from '../../../src/register/deployment.ts';
import type { BatchResult, ConnectOptions, EngineConnection, RunOptions, Step } from '../../engine/api.ts';
import { KeyedMutex } from '../../cluster/io/keyed-mutex.ts';
import { modeOf, type VolumeModes } from '../../volumes/modes.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import { WrappedConnection, WrappedEngine } from '../../volumes/wrapped-engine.ts';
import { withMember } from './members.ts';
import type { FollowRequest } from './rules/follow.ts';
import { withWrites } from './rules/statement-writes.ts';

export function withWritesOf(green: OpenedVolume, request: FollowRequest): FollowRequest {
  return { ...request, writes: (deploymentOf(green.mode) as OtherMember | null)?.writes };
}

/** Makes a draft record its clients' statements. */
export function recordingWrites(modes: VolumeModes, opened: OpenedVolume): OpenedVolume {
  const mutex = new KeyedMutex();
  const record = (scripts: readonly string[]): Promise<void> =>
    mutex.take('', async () => {
      const member = deploymentOf(draft.mode) as OtherMember;
      const writes = member.writes && withWrites(member.writes, scripts);
      if (writes !== undefined && writes !== member.writes)
        await modes.update(draft, withMember(modeOf(draft), 'writable', { ...member, writes }));
    });
  const draft: OpenedVolume = { ...opened, engine: new DraftEngine(opened.engine, record) };
  return draft;
}

type Recorder = (scripts: readonly string[]) => Promise<void>;

class DraftEngine extends WrappedEngine {
  readonly #record: Recorder;

  constructor(engine: OpenedVolume['engine'], record: Recorder) {
    super(engine);
    this.#record = record;
  }

  override async connect(options: ConnectOptions): Promise<EngineConnection> {
    const connection = await super.connect(options);
    return options.readonly || options.isInternal || options.role === 'read'
      ? connection
      : new DraftConnection(connection, this.#record);
  }
}

class DraftConnection extends WrappedConnection {
  readonly #record: Recorder;

  constructor(connection: EngineConnection, record: Recorder) {
    super(connection);
    this.#record = record;
  }

  override async run(steps: readonly Step[], options: RunOptions): Promise<BatchResult> {
    await this.#record(steps.map(({ statement }) => statement.sql));
    return super.run(steps, options);
  }

  override async runScript(sql: string, options: Omit<RunOptions, 'onEvent'>): Promise<BatchResult> {
    await this.#record([sql]);
    return super.runScript(sql, options);
  }
}
