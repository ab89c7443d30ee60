/** Opens the customers of every release but the newest, which newest-release.test.ts has. */
import { describeCustomers } from '../../../support/releases/customers.ts';

describeCustomers('earlier');
