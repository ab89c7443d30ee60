import { expect, it } from 'vitest';
import { renderStatus } from '../../../cli/reports/status-report.ts';
import { PLAIN } from '../../../cli/terminal/style.ts';
import type { ClusterReport } from '../../../compute-node/server/admin/api.ts';
import { COMMAND_FEATURES } from '../../../cli/features/list.ts';
import { loadStatusParts } from '../../../cli/reports/status-part.ts';

const nodes = (down = 0) =>
  [...'abcdef'].map((nodeId, i) => ({
    nodeId,
    az: `az${i % 3}`,
    address: '',
    reachable: i >= down,
    status: null,
  }));
const redundancy = (metadataCopies: number) => ({
  state: 'unknown',
  metadataCopies,
  volumes: null,
  failedNodes: [],
  vacatedNodes: [],
});
const REST = {
  level: { level: 11, possible: 11 },
  redundancy: { ...redundancy(6), state: 'complete' },
  computeNodes: [],
};
const parts = await loadStatusParts(COMMAND_FEATURES);
const blocked = { vdl: 1, epoch: {}, nodes: [], obstacle: { why: 'the disks are full' } };

it.each([
  [{}, /^All is well/],
  [{ nodes: [...nodes(), { ...nodes(1)[0], nodeId: 'g', vacated: true }] }, /^All is well/],
  [{ nodes: nodes(2) }, /^The cluster needs attention: check storage nodes a and b\.$/],
  [{ nodes: nodes(3) }, /^Writes have stopped: .* only 3 of 6/],
  [{ redundancy: redundancy(3) }, /^Some writes have stopped/],
  [{ redundancy: redundancy(6) }, /needs attention: its copies have not been counted/],
  [{ volumes: [{ name: 'shop', status: blocked, engine: null }] }, /^Writes to volume shop are blocked/],
  [{ computeNodes: [{ computeId: 'c2', reachable: false, volumes: [] }] }, /check compute node c2/],
  [{ backup: { volumes: [{ name: 'shop', state: 'failing' }] } }, /the backup of volume shop fails/],
  [{ backup: { volumes: [{ name: 'shop', backup: { verified: { problem: 'damaged' } } }] } }, /shop fails/],
  [
    { computeNodes: [{ computeId: 'c2', reachable: true, volumes: [], protectionProblem: 'no store' }] },
    /a protection is missing on compute node c2/,
  ],
  [{ findings: [{ kind: 'version', problem: 'p', remedy: 'r' }] }, /needs attention: see the finding below/],
  [{ attention: { counts: { failing: 1 } } }, /--attention/],
  [{ isComplete: false, authWarnings: ['no keys'] }, /cannot be listed; there is a warning/],
])('begins the status with a verdict: %#', (more, verdict) => {
  const report = { uptimeMs: 1, nodes: nodes(), volumes: [], windows: {}, ...REST, ...more };
  expect(renderStatus(report as unknown as ClusterReport, PLAIN, parts).split('\n')[0]).toMatch(verdict);
});
