/** Serves `tidemark migrate --online` without a cluster, with the real deployment and the real comparison. */
import type { Connect, SqlConnection } from '../../../../client/remote/connection.ts';
import type { DeploymentClient } from '../../../../client/features/migrate/deployment-client.ts';
import type {
  Comparison,
  DeploymentStatus,
  FinishedReplay,
  FollowRequest,
} from '../../../../compute-node/features/deploy/api.ts';
import { withConnection } from '../../../../compute-node/features/deploy/plan/sql.ts';
import { compareWithReplay } from '../../../../compute-node/features/deploy/replay/compare.ts';
import { withReplay } from '../../../../compute-node/features/deploy/replays.ts';
import { PlainDeployment } from '../deploy/plain-deployment.ts';
import { PlainVolume } from '../deploy/plain-volume.ts';

export type Stage = 'follow' | 'replay' | 'switch';

const READ = { readonly: true };

export class PlainOnline implements DeploymentClient {
  readonly name = 'app';
  /** Returns the scripts that clients commit just before a stage. */
  writesBefore: (stage: Stage) => readonly string[] = () => [];
  deployment: PlainDeployment | null = null;
  #volume: PlainVolume;
  #label: string | undefined;
  #replay: { clone: PlainVolume; green: PlainVolume } | null = null;

  constructor(file: Uint8Array) {
    this.#volume = new PlainVolume(file);
  }

  get live(): PlainVolume {
    return this.deployment?.live ?? this.#volume;
  }

  connectTo(name: string): Connect {
    return async () => {
      const volume = { app: this.live, 'app-green': this.deployment?.green }[name] ?? this.#replay!.clone;
      const connection = await volume.connect({ readonly: false });
      const run: SqlConnection['run'] = async (statements, onEvent) =>
        void (await connection.run(
          statements.map(({ sql, args = [] }, at) => ({
            statement: { sql, args, namedArgs: [], wantRows: true },
            condition: at === 0 ? null : { kind: 'ok', step: at - 1 },
          })),
          { onEvent, consistency: 'strong' },
        ));
      await run([{ sql: 'PRAGMA foreign_keys = ON' }], () => {});
      return {
        run,
        close: () => void connection.close(),
        get isAutocommit() {
          return connection.isAutocommit;
        },
      };
    };
  }

  async status(): Promise<DeploymentStatus | null> {
    const { deployment, name } = this;
    if (deployment === null) return null;
    const isSwitched = deployment.live === deployment.green;
    const reason = deployment.rules?.rollbackObstacle ?? null;
    return {
      ...{ name, live: isSwitched ? 'green' : 'blue', standby: isSwitched ? 'app-old' : 'app-green' },
      state: deployment.rules === null ? 'migrating' : 'following',
      ...{ lagMs: 0, halt: null, verification: null, rollback: { keepsWrites: reason === null, reason } },
      ...(this.#label && { label: this.#label }),
    };
  }

  async create(label?: string): Promise<DeploymentStatus> {
    this.deployment = new PlainDeployment(this.#volume.file);
    this.#volume = this.deployment.blue;
    this.#label = label;
    return (await this.status())!;
  }

  async follow(request: FollowRequest): Promise<DeploymentStatus> {
    await this.#write('follow');
    await this.deployment!.follow(request);
    await this.deployment!.catchUp();
    return (await this.status())!;
  }

  async beginReplay(): Promise<void> {
    const deployment = this.deployment!;
    await this.#write('replay');
    await deployment.catchUp();
    this.#replay = {
      clone: new PlainVolume(deployment.blue.file),
      green: new PlainVolume(deployment.green.file),
    };
  }

  async verify({ uncompared }: FinishedReplay): Promise<Comparison> {
    const { signal } = new AbortController();
    const byReplay = await withConnection(this.#replay!.clone, READ, (replay) =>
      withConnection(this.#replay!.green, READ, (green) =>
        compareWithReplay({ replay, green, signal }, uncompared, () => {}),
      ),
    );
    const deployment = this.deployment!;
    const result = withReplay(await deployment.verify(), byReplay);
    if (result.hasPassed)
      deployment.verification = {
        ...result,
        atMicros: 0,
        problem: null,
        replayedLsn: deployment.blue.end.lsn,
      };
    return result;
  }

  async switch(): ReturnType<DeploymentClient['switch']> {
    await this.#write('switch');
    await this.deployment!.move();
    return { name: this.name, live: 'green', standby: 'app-old', pauseMs: 0, hasDiscardedWrites: false };
  }

  async abandon(): Promise<void> {
    this.deployment = null;
  }

  async finishEarlier(): Promise<void> {
    this.#volume = this.live;
    this.deployment = null;
  }

  async dropClone(): Promise<void> {
    this.#replay = null;
  }

  #write(stage: Stage): Promise<void> {
    return this.deployment!.write(...this.writesBefore(stage));
  }
}
