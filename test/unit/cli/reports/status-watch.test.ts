import { expect, it } from 'vitest';
import type { NodesReport } from '../../../../cli/reports/status-nodes.ts';
import { watchFrame } from '../../../../cli/reports/status-watch.ts';
import { PLAIN } from '../../../../cli/terminal/style.ts';
import { nodeNames } from '../../../../client/local-cluster/layout.ts';

it('fits 60 nodes on one screen, and shows those that are down, catch up or lag', () => {
  const totals = { notVoting: 0, hydrating: 0, pagesInDoubt: 0, uncoalescedRecords: 9 };
  const nodes = nodeNames(60).map((node) => ({
    ...node,
    reachable: node.nodeId !== 'az3-t',
    status:
      node.nodeId === 'az3-t'
        ? null
        : { incarnation: '1.a', segments: [], totals, missedRecords: node.nodeId === 'az3-s' ? 7 : 0 },
  }));
  const lagging = { lags: [{ nodeId: 'az2-k', records: 20 }] };
  const computeNodes = [lagging, lagging, { computeId: `\u001b[2J${'語'.repeat(60)}` }];
  const report = { nodes, computeNodes } as unknown as NodesReport;
  const frame = watchFrame(report, new Date(), { rows: 24, columns: 80 }, PLAIN);
  const lines = frame.split('\n');
  expect(lines.length).toBe(24);
  expect(Math.max(...lines.map((line) => line.replaceAll('語', '..').length))).toBeLessThanOrEqual(80);
  expect(frame).toMatch(
    /az2 +az2-k +40 +9 +up\n +az3 +az3-s +7 +9 +catching up from peers\n +az3-t +\? +unreachable\n/,
  );
  expect(frame).toContain('and 45 more, 45 of them up\n  The lag leaves out the volumes of \\x1b[2J語');
});
