/**
 * Runs the real commands, supervisor and follow loop of a deployment on two plain volumes, up to the decision of a
 * switch. No timer fires, so green follows only when a command needs it to.
 */
import type { ReadOptions } from '../../../../compute-node/features/changes/net-changes.ts';
import type { FollowRequest, Observer } from '../../../../compute-node/features/deploy/api.ts';
import type { DeployContext } from '../../../../compute-node/features/deploy/context.ts';
import { Deployments } from '../../../../compute-node/features/deploy/deployments.ts';
import { withMember } from '../../../../compute-node/features/deploy/members.ts';
import { Session, type SessionOptions } from '../../../../compute-node/features/deploy/session.ts';
import type { ConnectOptions } from '../../../../compute-node/engine/api.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { DEFAULT_DEADLINES } from '../../../../src/base/deadlines.ts';
import { deploymentOf, type LiveMember, type VolumeState } from '../../../../src/register/deployment.ts';
import { DEFAULT_MODE, type VolumeMode } from '../../../../src/register/mode.ts';
import { ManualClock } from '../../manual-clock.ts';
import { PlainDeployment, testSpill } from './plain-deployment.ts';
import type { PlainVolume } from './plain-volume.ts';

const WATCH: Observer = { onProgress: () => {}, signal: new AbortController().signal };
const NAME = 'app';
const never = (_ms: number, _work: () => void) => ({ cancel: () => {} });

/** Takes the place of the commit that decides a switch, so that the switch is given up and can be tried again. */
class Decided extends Error {}

export class StagedDeployment {
  readonly plain: PlainDeployment;
  readonly clock = new ManualClock();
  isBackupCurrent = true;
  hasGreenItsName = true;
  freezes = 0;
  /** The LSNs from which the follow loop has protected blue's history, in order. */
  readonly holds: number[] = [];
  readonly timers = { after: never, every: never, deadlines: DEFAULT_DEADLINES };
  /** Runs after the checks of a switch, while blue is still writable. */
  beforeFreeze: () => Promise<void> = async () => {};
  /** Reads the changes of one step. */
  read = (from: VolumeState, options: ReadOptions): Promise<VolumeState> =>
    this.plain.blue.readChanges(from, options);
  readonly #deployments: Deployments;

  /** Returns a deployment whose green follows. */
  static async create(
    schema: string,
    migration: string,
    request: Partial<FollowRequest> = {},
  ): Promise<StagedDeployment> {
    const plain = await PlainDeployment.create(schema, migration);
    await plain.follow(request);
    return new StagedDeployment(plain);
  }

  private constructor(plain: PlainDeployment) {
    this.plain = plain;
    this.#deployments = new Deployments({ ...this.#context(), listeners: [] } as unknown as DeployContext);
  }

  async problems(): Promise<string[]> {
    const { problems } = await this.#deployments.verify(NAME, WATCH);
    return problems.map(({ table, message }) => `${table}: ${message}`);
  }

  /** Resolves if a switch gets as far as its decision. */
  async trySwitch(): Promise<void> {
    await this.#deployments.switch(NAME, WATCH).catch((error: unknown) => {
      if (!(error instanceof Decided)) throw error;
    });
  }

  #context(): object {
    const { blue, green, rules } = this.plain;
    const member = {
      ...{ role: 'live', name: NAME, side: 'blue', generation: 1, standby: 'green', phase: 'following' },
      ...{ start: blue.end, rules, verification: null, hasSwitched: false, keepsStandby: false },
    } as LiveMember;
    const live = opened(NAME, 'blue', blue, withMember(DEFAULT_MODE, 'writable', member));
    live.log.past.holdReadPoint = (_, lsn) => void this.holds.push(lsn);
    const following = withMember(DEFAULT_MODE, 'following', { ...member, role: 'standby', side: 'green' });
    const standby = opened(`${NAME}-green`, 'green', green, following);
    const get = async (name: string) => (name === NAME ? live : standby);
    const commit = async (_: unknown, next: VolumeMode) => {
      if ((deploymentOf(next) as LiveMember).phase === 'decided') throw new Decided();
      if (next.kind === 'frozen') {
        await this.beforeFreeze();
        this.freezes += 1;
      }
      live.mode = next;
      return live;
    };
    return {
      ...{ clock: this.clock, timers: this.timers, logger: silentLogger },
      directory: {
        lookup: async () => (this.hasGreenItsName ? { volume: 'green' } : null),
        names: { reserve: async () => true },
      },
      volumes: {
        ...{ get, peek: get, current: get, watch: () => {}, whenReady: async () => {} },
        keepOpen: (_: string, work: () => unknown) => work(),
      },
      modes: { change: commit, update: commit },
      timelines: {
        resolve: async (name: string, at: VolumeState | null) => {
          const { engine, log } = await get(name);
          return { engine, point: { volume: log.volume, lsn: at?.lsn ?? log.vdl } };
        },
        openPoint: async ({ engine, point }: { engine: PlainVolume; point: VolumeState }) => ({
          engine: { connect: (options: ConnectOptions) => engine.connect(options, point.lsn) },
          release: () => {},
        }),
      },
      sql: {
        openSession: (options: SessionOptions) => Session.open(options, testSpill()),
        openChanges: async (_: string, cursor: VolumeState) => {
          let position = cursor;
          const read = async (_end: unknown, options: ReadOptions) => {
            position = await this.read(position, options);
            return position;
          };
          return { read, close: async () => {} };
        },
      },
      catchUpBackup: async () => this.isBackupCurrent,
    };
  }
}

function opened(name: string, volume: string, engine: PlainVolume, mode: Omit<VolumeMode, 'id'>) {
  const log = {
    ...{
      name,
      volume,
      past: { manifest: { pgs: [] }, holdReadPoint: (_reader: string, _lsn: number) => {} },
    },
    ...{ onVdl: () => () => {}, onEnded: () => {}, confirmReadable: async () => {} },
    get vdl(): number {
      return engine.end.lsn;
    },
  };
  return { name, engine, unrestricted: engine, mode, log };
}
