/** Checks after every tick that no sleeping segment has work, or a change that its peers will not learn of. */
import type { StorageNodeCore } from '../../../storage-node/core/node.ts';
import type { World } from '../world/world.ts';

export function checkSleep(world: World, core: StorageNodeCore): void {
  for (const segment of core.segments.all()) {
    const why = core.whyNeglected(segment);
    if (why !== null) world.violate('liveness', `${core.options.nodeId} ${segment.name} ${why}`);
  }
}
