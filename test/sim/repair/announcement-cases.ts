/** Fixed cases in which a power cut ends a parent's writer just after a snapshot or a clone. The parent has several PGs. */
import assert from 'node:assert/strict';
import { REPAIR_AFTER_MS } from './episodes.ts';
import { onSite, type Scene } from './stage.ts';

const SCENARIO = { repairAfterMs: REPAIR_AFTER_MS, pgPages: 1 };
const NOW = { name: 'parent', pointInTime: null };

export const ANNOUNCEMENT_CASES: Readonly<Record<string, () => Promise<void>>> = {
  'a snapshot can be cloned after a power cut': onSite(async (scene) => {
    const { stage, site } = scene;
    await makeParent(scene);
    await stage.parts.timelines.createSnapshot('parent', 'last', null);
    await scene.cutAllPower();
    const source = { name: 'parent', pointInTime: { kind: 'snapshot', name: 'last' } } as const;
    await site.command('cloning', ({ timelines }) => timelines.clone(source, 'heir'));
    await outliveParent(scene);
  }, SCENARIO),

  'a clone outlives a parent whose writer died after resolving the branch point': onSite(async (scene) => {
    const { stage, site } = scene;
    await makeParent(scene);
    const from = await stage.parts.timelines.resolve('parent', null);
    await scene.cutAllPower();
    await site.command('cloning', ({ timelines }) => timelines.cloneAt(from, 'heir', {}));
    await outliveParent(scene);
  }, SCENARIO),

  'a clone made at another compute node outlives its parent': onSite(async (scene) => {
    const { stage } = scene;
    await makeParent(scene);
    const from = await stage.parts.timelines.resolve('parent', null);
    await (await stage.second.parts()).timelines.cloneAt(from, 'heir', {});
    await scene.cutAllPower();
    await outliveParent(scene);
  }, SCENARIO),

  'a clone is refused if its branch point reaches no write quorum': onSite(async (scene) => {
    const { stage, site } = scene;
    await makeParent(scene);
    const { past } = (await stage.parts.context.volumes.get('parent')).log;
    const announce = past.announce.bind(past);
    past.announce = () => stage.without(stage.nodes.slice(3), announce);
    await assert.rejects(stage.parts.timelines.clone(NOW, 'heir'), { code: 'NO_QUORUM' });
    assert.equal(await stage.directory.lookup('heir'), null);
    past.announce = announce;
    await site.command('cloning', ({ timelines }) => timelines.clone(NOW, 'heir'));
    await scene.cutAllPower();
    await outliveParent(scene);
  }, SCENARIO),
};

/** Also adds the spare node that the heir will need. */
async function makeParent({ stage, add }: Scene): Promise<void> {
  await add('az1');
  await stage.create('parent');
}

/** The heir must serve a write and regain its six copies without its parent. */
async function outliveParent({ stage, site, node }: Scene): Promise<void> {
  await site.command('dropping', ({ timelines }) => timelines.drop('parent', { force: true }));
  await stage.eventually(() => stage.write('heir'));
  site.destroy(node('az1-a'), false);
  await stage.eventually(() => assert.equal(site.placements.whatLacksCopies(), null));
}
