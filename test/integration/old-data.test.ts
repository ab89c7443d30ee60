/** Opens the data of every release but the newest, which newest-release.test.ts has. */
import { ShiftedBuild } from '../support/releases/build.ts';
import { describeData } from '../support/releases/data.ts';

describeData('earlier', new ShiftedBuild());
