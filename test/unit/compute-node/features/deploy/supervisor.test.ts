import { describe, expect, it } from 'vitest';
import { Supervisor } from '../../../../../compute-node/features/deploy/supervisor.ts';

describe("a deployment's command", () => {
  it('keeps both sides open while it runs, although it may send the standby no statement for long', async () => {
    const kept = new Set<string>();
    const keepOpen = async (name: string, work: () => Promise<unknown>) => {
      kept.add(name);
      return work().finally(() => kept.delete(name));
    };
    const supervisor = new Supervisor({ volumes: { watch: () => {}, keepOpen } } as never);
    const during = await supervisor.exclusively('shop', async () => [...kept].sort());
    expect(during).toEqual(['shop', 'shop-green', 'shop-old']);
    expect([...kept]).toEqual([]);
  });
});
