/** Checks that neither a sleeping segment nor a resting core has work. */
import type { CoreEffect } from '../../../storage-node/core/api/effects.ts';
import type { StorageNodeCore } from '../../../storage-node/core/node.ts';
import type { World } from '../world/world.ts';

/** Runs a tick. A core that did not ask for it must have had nothing that cannot wait a second. */
export function checkedTick(world: World, core: StorageNodeCore, tick: () => CoreEffect[]): CoreEffect[] {
  const isResting = !core.needsTick;
  let why = isResting ? whyUrgent(core) : null;
  const effects = tick();
  if (isResting && effects.some(isReply)) why ??= 'it holds a reply';
  if (why !== null) world.violate('liveness', `${core.options.nodeId} needs no tick although ${why}`);
  checkSleep(world, core);
  return effects;
}

/** Describes work that needs ticks ten times a second, or returns null. */
export function whyUrgent(core: StorageNodeCore): string | null {
  if (core.awakeSegments + core.segments.woken.size > 0) return 'a segment is awake';
  for (const segment of core.segments.all())
    if (core.quiet.isUnannounced(segment)) return `${segment.name} has unannounced progress`;
  return null;
}

function isReply(effect: CoreEffect): boolean {
  return effect.kind === 'reply' || (effect.kind === 'persist' && effect.whenDurable.some(isReply));
}

/** No sleeping segment may have work, or a change that its peers will not learn of. */
function checkSleep(world: World, core: StorageNodeCore): void {
  for (const segment of core.segments.all()) {
    const why = core.whyNeglected(segment);
    if (why !== null) world.violate('liveness', `${core.options.nodeId} ${segment.name} ${why}`);
  }
}
