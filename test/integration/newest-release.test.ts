/** Opens the clusters that the newest release left. The same tests run on earlier releases in old-*.test.ts. */
import { ShiftedBuild } from '../support/releases/build.ts';
import { describeCustomers } from '../support/releases/customers.ts';
import { describeData } from '../support/releases/data.ts';
import { describeRegions } from '../support/releases/regions.ts';

const build = new ShiftedBuild();
describeData('newest', build);
describeRegions('newest', build);
describeCustomers('newest');
