import { expect, it } from 'vitest';
import type { ComputeNode } from '../../../../compute-node/node.ts';
import { refuseUnlessEmpty } from '../../../../compute-node/features/import/server/load-volume.ts';
import { withCluster } from '../../../sim/clones/cluster.ts';
import { NAME_CASES } from '../../../sim/names/cases.ts';

it.each(Object.entries(NAME_CASES))('%s', (_title, run) => withCluster(run));

it('an import creates a new volume, although the one of an interrupted drop is still open', () =>
  withCluster(async (cluster) => {
    const [{ catalog, context, volumes }, dropper] = [await cluster.startNode(), await cluster.startNode()];
    context.directory.tenants.onHeartbeat = () => {};
    await catalog.create('acme');
    await volumes.get('acme');
    await dropper.context.directory.names.drop(await dropper.volumes.lookup('acme'));
    expect(await catalog.has('acme')).toBe(true);
    expect(await refuseUnlessEmpty({ directory: context.directory } as ComputeNode, 'acme')).toBe(null);
  }));
