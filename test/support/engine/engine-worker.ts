/** The built SQL worker. `npm run build` creates it, and `npm test` builds first. */
export const engineWorkerUrl = new URL('../../../dist/compute-node/thread-main.js', import.meta.url);
