/**
 * A compute node whose insights can be switched at run time, so that both cases use the same process: `node
 * children/measured-compute.js NODES`. It receives `{measures}`, and sends one message with its URL.
 */
import { startComputeNode } from '../../compute-node/server/start.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import { parseNodeList } from '../../src/register/node-list.ts';

export interface MeasuredCompute {
  readonly url: string;
}

const list = process.argv[2];
if (list === undefined) throw new Error('the list of storage nodes is missing');
const { url, node } = await startComputeNode({
  computeId: 'measured',
  host: '127.0.0.1',
  port: 0,
  nodes: parseNodeList(list),
  logger: silentLogger,
});
process.on('message', ({ measures }: { readonly measures: boolean }) => {
  node.insights.isMeasuring = measures;
});
process.send?.({ url } satisfies MeasuredCompute);
// The child exits with its parent.
process.on('disconnect', () => process.exit());
