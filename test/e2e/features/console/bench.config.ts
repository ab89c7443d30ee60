import { defineConfig } from 'vitest/config';

/** The configuration for `npm run bench:console`, which is not part of the test suite. */
export default defineConfig({
  test: {
    include: ['test/e2e/features/console/*.bench.ts'],
    testTimeout: 600_000,
    disableConsoleIntercept: true,
  },
});
