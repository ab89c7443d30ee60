/**
 * Measures clones, backtracks, diffs and the history window at 1×, 10× and 100× volume size. Each part is a
 * file under timeline/, and --cases chooses among them.
 */
import { chooseByName } from '../cases.ts';
import type { Suite, SuiteOutcome } from '../suite.ts';
import { backtracks } from '../timeline/backtracks.ts';
import { clones } from '../timeline/clones.ts';
import { depth } from '../timeline/depth.ts';
import { difference } from '../timeline/difference.ts';
import { many } from '../timeline/many.ts';
import type { Part } from '../timeline/part.ts';
import { prepareSetting, type Setting } from '../timeline/setting.ts';
import { window } from '../timeline/window.ts';

const PARTS: readonly Part[] = [clones, difference, backtracks, depth, window, many];

export const timeline: Suite = {
  name: 'timeline',
  run: async (context) => {
    const parts = chooseByName(PARTS, context.cases);
    const setting = await prepareSetting(context);
    context.found(volumes(setting));
    // The parts are independent and a full run takes half an hour, so one failure does not stop the rest.
    const failures: unknown[] = [];
    for (const { name, run } of parts) {
      try {
        const outcome = await run(setting);
        context.found({ ...outcome, results: { [name]: outcome.results } });
      } catch (error) {
        failures.push(error);
        context.say(`${name} failed: ${error instanceof Error ? error.message : String(error)}`);
      }
    }
    if (failures.length > 0) throw failures[0];
    return { tables: [], targets: [], results: {} };
  },
};

function volumes({ sizes }: Setting): SuiteOutcome {
  return {
    tables: [
      {
        title: 'Volumes',
        head: ['', 'MB', 'rows', 'imported at MB/s'],
        rows: sizes.map(({ factor, sizeBytes, rows, importSeconds }) => [
          `${factor}×`,
          (sizeBytes / 1e6).toFixed(1),
          rows.toLocaleString('en'),
          (sizeBytes / 1e6 / importSeconds).toFixed(1),
        ]),
      },
    ],
    targets: [],
    results: { sizes },
  };
}
