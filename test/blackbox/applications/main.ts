/** The process of one application. Its only argument is its configuration, as JSON. */
import { openRecorder } from '../history.ts';
import { runEmbeddedApplication } from './embedded.ts';
import { runNativeApplication } from './native.ts';
import { runReplicaApplication } from './replica.ts';
import { runWebApplication } from './web.ts';
import type { ApplicationConfig } from './worker.ts';

const RUN = {
  web: runWebApplication,
  native: runNativeApplication,
  embedded: runEmbeddedApplication,
  replica: runReplicaApplication,
};

const config = JSON.parse(process.argv[2]!) as ApplicationConfig;
process.once('disconnect', () => process.exit(1));
process.send?.('started');
await RUN[config.kind](config, openRecorder(config.directory, `${config.kind}-${config.firstId}`));
process.exit(0);
