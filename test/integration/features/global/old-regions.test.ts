/** Opens the regions of every release but the newest, which newest-release.test.ts has. */
import { ShiftedBuild } from '../../../support/releases/build.ts';
import { describeRegions } from '../../../support/releases/regions.ts';

describeRegions('earlier', new ShiftedBuild());
