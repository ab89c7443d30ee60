import { defineConfig } from 'vitest/config';

/** For `npm run bench:console`, which is no part of the test suite. */
export default defineConfig({
  test: { include: ['test/console/*.bench.ts'], testTimeout: 600_000, disableConsoleIntercept: true },
});
