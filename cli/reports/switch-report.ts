/** Says what `tidemark node stop` or `start` has done, and what that means for writes. */
import type { Switched } from '../../client/local-cluster/node-switch.ts';
import { WRITE_QUORUM } from '../../src/quorum/quorum.ts';

const COPIES_PER_ZONE = 2;

export function switchedText({ action, name, changed, zones, stopped }: Switched): string {
  const done =
    changed.length > 0
      ? `${action === 'stop' ? 'Stopped' : 'Started'} ${new Intl.ListFormat('en-GB').format(changed)}.`
      : `${name} is already ${action === 'stop' ? 'stopped' : 'running'}.`;
  const nodes = zones.flat();
  const down = nodes.filter((node) => stopped.includes(node));
  const running = `${nodes.length - down.length} of ${nodes.length} storage nodes are running`;
  if (changed.some((node) => !nodes.includes(node))) return done;
  // A zone with spare nodes has the copies of a volume on any two of them.
  let [fewestCopies, mostCopies] = [0, 0];
  for (const zone of zones) {
    const downHere = zone.filter((node) => down.includes(node)).length;
    fewestCopies += Math.max(0, COPIES_PER_ZONE - downHere);
    mostCopies += Math.min(COPIES_PER_ZONE, zone.length - downHere);
  }
  if (fewestCopies >= WRITE_QUORUM)
    return `${done} ${running}${down.length > 0 ? ', enough for writes' : ''}.`;
  return [
    `${done} ${running}.`,
    `Writes ${mostCopies < WRITE_QUORUM ? 'have' : 'may have'} stopped: they need four of six copies. No commit is lost.`,
    `To go on, start more with \`tidemark node start\`: ${down.join(', ')}.`,
  ].join('\n');
}
