/**
 * Salvages every subset of six disk images over generated histories, and compares each result with the files of plain SQLite.
 * A volume's *versions* are the files that it has shown or may have shown, in order. A takeover or a backtrack adds the file
 * that it continues from, so whatever it has cut off is an earlier version.
 */
import { expect, it } from 'vitest';
import type { Salvaged } from '../../../../../cli/features/salvage/report.ts';
import { type Lsn, type NodeId, toPageNumber } from '../../../../../src/log/lsn.ts';
import {
  afterSql,
  NO_FILE,
  NODE_IDS,
  SalvageRig,
  type StartedImage,
} from '../../../../support/features/salvage/salvage-rig.ts';
import {
  type SalvagedStore,
  salvaged,
  subsetsOf,
} from '../../../../support/features/salvage/salvaged-store.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { PLANS, randomWrites } from '../../../../support/sqlite/random-writes.ts';

const SEEDS = Number(process.env.SALVAGE_SEEDS ?? 3);
const FIRST_SEED = Number(process.env.SALVAGE_FIRST_SEED ?? 1);
const STEPS = 36;
const SCHEMA = `${PLANS.map(({ create }) => create).join(';')}; CREATE TABLE step(n)`;

interface Model {
  readonly versions: Buffer[];
  /** The index of the newest version that a client was told of. */
  acknowledged: number;
  readonly commits: { readonly lsn: Lsn; readonly file: Buffer }[];
  readonly snapshots: Map<string, Buffer>;
  isDropped: boolean;
  hasWindow: boolean;
}

/** What was true of each volume when an image was taken. */
type Moment = ReadonlyMap<string, { acknowledged: number; snapshots: string[]; isDropped: boolean }>;

interface Image {
  readonly disk: StartedImage;
  readonly moment: Moment;
  /** The last moment at which the disk surely had everything. */
  readonly sure: Moment;
  /** True if that moment is the image's own. */
  readonly isAtRest: boolean;
}

class Generator {
  readonly models = new Map<string, Model>();
  readonly #rig: SalvageRig;
  readonly #random: SeededRandom;
  readonly #stopped = new Set<NodeId>();
  /** A node does not fetch the registers that were written without it. */
  readonly missedMetadata = new Set<NodeId>();
  readonly #sure = new Map<NodeId, Moment>();
  #count = 0;

  constructor(rig: SalvageRig, random: SeededRandom) {
    this.#rig = rig;
    this.#random = random;
  }

  async begin(): Promise<void> {
    const file = afterSql(NO_FILE, SCHEMA);
    const lsn = await this.#rig.commit('main', NO_FILE, file);
    this.#add('main', file).commits.push({ lsn, file });
    await this.settle();
  }

  async step(): Promise<void> {
    const [rig, random] = [this.#rig, this.#random];
    const living = [...this.models].filter(([, { isDropped }]) => !isDropped);
    const [name, model] = random.pick(living);
    const file = model.versions.at(-1) as Buffer;
    const { timelines } = rig.node;
    const fresh = `made${this.#count++}`;
    const kind = random.below(100);
    if (kind >= 50) for (const nodeId of this.#stopped) this.missedMetadata.add(nodeId);
    if (kind < 50) {
      const next = this.#changed(file);
      model.commits.push({ lsn: await rig.commit(name, file, next, { isLarge: kind < 8 }), file: next });
      acknowledge(model, next);
    } else if (kind < 58) {
      await this.interrupt();
      await this.#failOver();
    } else if (kind < 65 && model.hasWindow && model.commits.length > 0) {
      const { lsn, file: earlier } = random.pick(model.commits);
      await rig.logOf(name);
      await rig.finish(timelines.backtrack(name, { kind: 'lsn', lsn }));
      acknowledge(model, earlier);
    } else if (kind < 71) {
      await rig.finish(timelines.createSnapshot(name, fresh, null));
      model.snapshots.set(fresh, file);
    } else if (kind < 77 && living.length < 4) {
      await rig.finish(timelines.clone({ name, pointInTime: null }, fresh));
      this.#add(fresh, file).hasWindow = model.hasWindow;
    } else if (kind < 80 && living.length < 4) {
      await rig.bulkLoad(fresh, file);
      this.#add(fresh, file);
    } else if (kind < 84 && living.length > 1) {
      await rig.finish(timelines.drop(name, { force: true }));
      model.isDropped = true;
    } else if (kind < 87) {
      model.hasWindow = false;
      await rig.finish(timelines.setWindow(name, 0));
      await rig.pass(45_000);
    } else if (kind < 94) {
      const nodeId = random.pick(NODE_IDS);
      if (this.#stopped.delete(nodeId)) {
        rig.restart(nodeId);
        await rig.pass(random.chance(0.5) ? 100 : 3_000);
      } else if (this.#stopped.size < 1) {
        this.#stopped.add(nodeId);
        rig.stop(nodeId);
      }
    } else {
      await this.settle();
    }
  }

  /** Submits a commit of which each segment gets only some records, or none. */
  async interrupt(): Promise<void> {
    const random = this.#random;
    const [name, model] = random.pick([...this.models].filter(([, { isDropped }]) => !isDropped));
    const file = model.versions.at(-1) as Buffer;
    const next = this.#changed(file, 'INSERT INTO step VALUES (zeroblob(90000))');
    await this.#rig.logOf(name);
    const share = random.next();
    const left = new Map<string, number>();
    this.#rig.loses = (nodeId, method, { pg }) => {
      if (method !== 'append') return false;
      const key = `${nodeId}/${pg}`;
      left.set(key, (left.get(key) ?? (random.chance(share) ? 1_000 : random.below(3))) - 1);
      return (left.get(key) as number) < 0;
    };
    model.versions.push(next);
    await this.#rig.attempt(name, file, next, { isLarge: random.chance(0.4) });
  }

  /** Lets every running node catch up. */
  async settle(): Promise<void> {
    await this.#rig.pass(12_000);
    for (const nodeId of NODE_IDS) if (!this.#stopped.has(nodeId)) this.#sure.set(nodeId, this.#now());
  }

  image(nodeId: NodeId, isSettled = false): Image {
    const [disk] = this.#rig.disks([nodeId]) as [StartedImage];
    return {
      disk,
      moment: this.#now(),
      sure: this.#sure.get(nodeId) as Moment,
      isAtRest: isSettled && !this.#stopped.has(nodeId),
    };
  }

  async #failOver(): Promise<void> {
    const rig = this.#rig;
    await rig.restartCompute();
    for (const [name, model] of this.models) {
      if (model.isDropped || model.acknowledged === model.versions.length - 1) continue;
      const log = await rig.logOf(name);
      const [first] = await rig.finish(log.readPages(log.vdl, [toPageNumber(1)]));
      const last = model.versions.at(-1) as Buffer;
      const isKept = last.subarray(0, 100).equals(first!.data.subarray(0, 100));
      acknowledge(model, isKept ? last : (model.versions.at(-2) as Buffer));
    }
  }

  #changed(file: Buffer, more = ''): Buffer {
    const statements = randomWrites(this.#random).slice(0, 12);
    return afterSql(file, `${statements.join(';')}; INSERT INTO step VALUES (${this.#count++}); ${more}`);
  }

  #add(name: string, file: Buffer): Model {
    const model = {
      versions: [file],
      acknowledged: 0,
      commits: [],
      snapshots: new Map(),
      isDropped: false,
      hasWindow: true,
    };
    this.models.set(name, model);
    return model;
  }

  #now(): Moment {
    return new Map(
      [...this.models].map(([name, { acknowledged, snapshots, isDropped }]) => [
        name,
        { acknowledged, snapshots: [...snapshots.keys()], isDropped },
      ]),
    );
  }
}

function acknowledge(model: Model, file: Buffer): void {
  model.acknowledged = model.versions.push(file) - 1;
}

async function check(generator: Generator, images: readonly Image[], store: SalvagedStore): Promise<void> {
  const withMetadata = images.filter(({ disk }) => !generator.missedMetadata.has(disk.nodeId));
  const everyFile = [...generator.models.values()].flatMap(({ versions }) => versions);
  for (const { name, state } of store.volumes) {
    if (generator.models.has(name) || (state !== 'salvaged' && state !== 'doubtful')) continue;
    const file = await store.restore(name);
    expect(
      everyFile.some((version) => version.equals(file)),
      `${name} is whole`,
    ).toBe(true);
  }
  for (const [name, model] of generator.models) {
    const outcomes = store.volumes.filter((outcome) => outcome.name === name);
    const [outcome] = outcomes;
    const about = `${name} from ${images.map(({ disk }) => disk.name)}: ${JSON.stringify(outcomes)}`;
    expect(outcomes.length, about).toBeLessThan(2);
    if (withMetadata.some(({ moment }) => moment.get(name)?.isDropped)) {
      expect(await store.archive.names(), about).not.toContain(name);
      continue;
    }
    const isDropped = images.some(({ moment }) => moment.get(name)?.isDropped);
    // A disk that lacks a later commit may have learned that the state before it has expired.
    const sure = images.filter((image) => model.hasWindow || image.isAtRest);
    if (
      !isDropped &&
      withMetadata.filter((image) => sure.includes(image)).some((image) => image.sure.has(name))
    )
      expect(outcome?.state, about).toBe('salvaged');
    if (outcome?.state !== 'salvaged') continue;

    const file = await store.restore(name);
    const version = model.versions.findLastIndex((each) => each.equals(file));
    const isNew = file.length === 0 && !images.some((image) => image.sure.has(name));
    expect(version >= 0 || isNew, `${about} is whole`).toBe(true);
    const acknowledgedAt = (moment: Moment): number => moment.get(name)?.acknowledged ?? -1;
    expect(version, about).toBeGreaterThanOrEqual(
      Math.max(-1, ...sure.map((image) => acknowledgedAt(image.sure))),
    );
    if (!outcome.mayLackCommits)
      expect(version, about).toBeGreaterThanOrEqual(
        Math.min(...images.map(({ moment }) => acknowledgedAt(moment))),
      );
    for (const snapshot of outcome.snapshots)
      expect(
        (await store.restore(`${name}@${snapshot}`)).equals(model.snapshots.get(snapshot) as Buffer),
        about,
      ).toBe(true);
    const due = withMetadata.flatMap((image) => image.sure.get(name)?.snapshots ?? []);
    expect(outcome.snapshots, about).toEqual(expect.arrayContaining(due));
  }
}

it.each(Array.from({ length: SEEDS }, (_, at) => FIRST_SEED + at))(
  'gives whole and recent states from every subset of the disks, in history %i',
  async (seed) => {
    const random = new SeededRandom(seed);
    const generator = new Generator(await SalvageRig.start(seed), random);
    await generator.begin();
    const stepOf = NODE_IDS.map(() => 8 + random.below(STEPS - 8));
    const staggered: Image[] = [];
    for (let step = 0; step < STEPS; step += 1) {
      await generator.step();
      for (const [at, nodeId] of NODE_IDS.entries())
        if (stepOf[at] === step) staggered.push(generator.image(nodeId));
    }
    await generator.settle();
    const atRest = NODE_IDS.map((nodeId) => generator.image(nodeId, true));
    await generator.interrupt();
    const interrupted = NODE_IDS.map((nodeId) => generator.image(nodeId));

    for (const images of [staggered, interrupted]) {
      for (const subset of subsetsOf(images))
        await check(generator, subset, await salvaged(subset.map(({ disk }) => disk)));
      expect(images.flatMap(({ disk }) => disk.writes)).toEqual([]);
    }
    for (const image of atRest) await check(generator, [image], await salvaged([image.disk]));
    const { volumes } = await salvaged(atRest.map(({ disk }) => disk));
    const living = [...generator.models].filter(([, { isDropped }]) => !isDropped).map(([name]) => name);
    const complete = volumes.filter(
      (each) => each.state === 'salvaged' && !(each as Salvaged).mayLackCommits,
    );
    expect(complete.map(({ name }) => name)).toEqual(living.sort());
  },
);
