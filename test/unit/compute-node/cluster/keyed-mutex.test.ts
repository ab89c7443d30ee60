import { describe, expect, it } from 'vitest';
import { KeyedMutex } from '../../../../compute-node/cluster/io/keyed-mutex.ts';

function held() {
  let release: (error?: Error) => void = () => undefined;
  const work = new Promise<void>((resolve, reject) => {
    release = (error) => (error === undefined ? resolve() : reject(error));
  });
  return { work: () => work, release };
}

describe('KeyedMutex', () => {
  it('starts a task only after earlier tasks with the same key have finished or failed', async () => {
    const turns = new KeyedMutex();
    const first = held();
    const began: string[] = [];
    const failing = turns.take('a', first.work);
    const second = turns.take('a', async () => began.push('second'));
    await turns.take('b', async () => began.push('other'));
    expect(began).toEqual(['other']);
    first.release(new Error('no'));
    await expect(failing).rejects.toThrow('no');
    await second;
    expect(began).toEqual(['other', 'second']);
  });

  it('settles when all queued tasks have finished', async () => {
    const turns = new KeyedMutex();
    const one = held();
    let isSettled = false;
    void turns.take('a', one.work);
    const settled = turns.settled().then(() => {
      isSettled = true;
    });
    await new Promise((resolve) => setImmediate(resolve));
    expect(isSettled).toBe(false);
    one.release();
    await settled;
  });
});
