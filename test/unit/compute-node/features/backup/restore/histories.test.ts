/**
 * Compares restores with a model, over generated histories of drills, losses, resets and drops. The model compares no
 * times: it knows which cluster is production, which the store does not.
 */
import { expect, it } from 'vitest';
import type { RestoreSelection } from '../../../../../../compute-node/features/backup/restore/choose.ts';
import { SharedStore, type StoredVolume } from '../../../../../support/features/backup/shared-store.ts';
import { SeededRandom } from '../../../../../support/seeded-random.ts';

const NAMES = ['acme', 'globex'];
const ACTIONS = ['commit', 'commit', 'open', 'block', 'revoke', 'reset', 'drop'] as const;

interface Cluster {
  readonly id: string;
  readonly volumes: Map<string, StoredVolume>;
}

class World {
  readonly shared = new SharedStore();
  readonly story: string[] = [];
  /** The rows of each complete backup, by its id. */
  readonly rows = new Map<string, number>();
  /** The rows that production has last uploaded for each name. */
  readonly truth = new Map<string, number>();
  /** The names that a second cluster has recovered. Only these may need a choice. */
  readonly doubtful = new Set<string>();
  production: Cluster = { id: 'first', volumes: new Map() };
  drills: Cluster[] = [];

  async create(name: string): Promise<void> {
    const volume = await this.shared.begin(this.production.id, name);
    await this.shared.change(volume, { tokens: { identity: volume.tenant.id, generation: 0 } });
    this.production.volumes.set(name, volume);
    this.#write(this.production, name);
  }

  async act(cluster: Cluster, name: string, action: (typeof ACTIONS)[number]): Promise<void> {
    const { shared } = this;
    const volume = cluster.volumes.get(name);
    this.story.push(`${cluster.id}: ${volume === undefined ? 'create' : action} ${name}`);
    if (volume === undefined) return cluster === this.production ? this.create(name) : undefined;
    const { identity, generation } = volume.tenant.tokens!;
    if (action === 'open') return shared.log(volume, 'opening');
    if (action === 'commit') await shared.log(volume);
    if (action === 'reset') cluster.volumes.set(name, await shared.reset(volume));
    if (action === 'commit' || action === 'reset') this.#write(cluster, name);
    if (action === 'block') await shared.change(volume, { blockReads: !volume.tenant.blockReads });
    if (action === 'revoke')
      await shared.change(volume, { tokens: { identity, generation: generation + 1 } });
    if (action === 'drop') {
      await shared.drop(volume);
      cluster.volumes.delete(name);
    }
  }

  async recover(role: string, upload: 'rows' | 'nothing' = 'rows'): Promise<Cluster> {
    const cluster: Cluster = { id: `c${this.story.length}${role}`, volumes: new Map() };
    this.story.push(`${cluster.id} recovers, and uploads ${upload}`);
    for (const [name, from] of this.production.volumes) {
      const volume = await this.shared.recover(cluster.id, from, { upload });
      cluster.volumes.set(name, volume);
      this.doubtful.add(name);
      if (upload === 'rows') this.rows.set(volume.backup.id, this.truth.get(name)!);
    }
    return cluster;
  }

  /** Returns the number of restores that asked for a choice. */
  async check(): Promise<number> {
    const { id, volumes } = this.production;
    let asked = 0;
    for (const name of NAMES) {
      const volume = volumes.get(name);
      const right = volume === undefined ? 'dropped' : { rows: this.truth.get(name), tenant: volume.tenant };
      const views = [{}, ...(volume === undefined ? [] : [{ ownCluster: id }, { fromCluster: id }])];
      for (const view of views) {
        const found = await this.#restore(name, view);
        const mayAsk = this.doubtful.has(name) && (view === views[0] || volume?.label === null);
        if (found === 'asks' && (mayAsk || volume === undefined)) asked += 1;
        else expect(found, `${name} ${JSON.stringify(view)} after\n${this.story.join('\n')}`).toEqual(right);
      }
    }
    return asked;
  }

  async #restore(name: string, view: Partial<RestoreSelection>): Promise<unknown> {
    try {
      const { id, tenant } = await this.shared.restore(name, view);
      return tenant === null ? 'dropped' : { rows: this.rows.get(id), tenant };
    } catch (error) {
      return /several volumes/.test(String(error)) ? 'asks' : error;
    }
  }

  #write(cluster: Cluster, name: string): void {
    this.rows.set(cluster.volumes.get(name)!.backup.id, this.shared.nowMicros);
    if (cluster === this.production) this.truth.set(name, this.shared.nowMicros);
  }
}

async function run(seed: number): Promise<number> {
  const random = new SeededRandom(seed);
  const world = new World();
  for (const name of NAMES) await world.create(name);
  let asked = 0;
  for (let step = 0; step < 12; step += 1) {
    const event = random.pick(['act', 'act', 'act', 'act', 'drill', 'loss']);
    if (event === 'act')
      await world.act(
        random.pick([world.production, ...world.drills]),
        random.pick(NAMES),
        random.pick(ACTIONS),
      );
    if (event === 'drill') world.drills.push(await world.recover('drill'));
    if (event === 'loss') {
      for (const { id } of world.drills.splice(0))
        if (random.pick([true, false])) await world.shared.showLife(id);
      asked += await world.check();
      if (random.pick([true, false])) {
        world.production = await world.recover('brief', 'nothing');
        asked += await world.check();
      }
      world.production = await world.recover('successor');
    }
    await world.shared.showLife(world.production.id);
  }
  return asked + (await world.check());
}

it("gives production's rows and tenants, and asks only about what several clusters have", async () => {
  let asked = 0;
  for (let seed = 1; seed <= Number(process.env.HISTORY_SEEDS ?? 40); seed += 1) asked += await run(seed);
  expect(asked).toBeGreaterThan(0);
}, 300_000);
