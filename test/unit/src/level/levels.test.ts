import { describe, expect, it } from 'vitest';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import { FIRST_LEVEL } from '../../../../src/level/levels.ts';
import { ProcessLevel, type Completion } from '../../../../src/level/process-level.ts';
import { LevelGate, LevelAnnouncer } from '../../../../src/level/stream-level.ts';

interface Message {
  readonly text: string;
  readonly level?: number;
}

/** Returns a process whose disk persists a level only when the test allows it. */
function slowProcess(highest: number) {
  const keyManager: { readonly level: number; readonly then: Completion }[] = [];
  const level = new ProcessLevel({
    who: 'slow',
    highest,
    keep: (to, then) => keyManager.push({ level: to, then }),
  });
  return { level, keyManager };
}

describe('the level of a process', () => {
  it('takes effect only once it is persisted', () => {
    const { level, keyManager } = slowProcess(3);
    const reported: (Error | null)[] = [];
    level.rise(2, (why) => reported.push(why));
    expect([level.inForce, reported]).toEqual([1, []]);
    keyManager[0]?.then(null);
    expect([level.inForce, reported]).toEqual([2, [null]]);
  });

  it('stays unchanged if it cannot be persisted, and is retried on the next request', () => {
    const { level, keyManager } = slowProcess(2);
    const reported: (Error | null)[] = [];
    level.rise(2, (why) => reported.push(why));
    keyManager[0]?.then(new Error('the disk fails'));
    expect([level.inForce, reported[0]?.message]).toEqual([1, 'the disk fails']);
    level.rise(2, (why) => reported.push(why));
    keyManager[1]?.then(null);
    expect([level.inForce, reported[1]]).toEqual([2, null]);
  });

  it('is persisted one at a time, and all waiters are notified', () => {
    const { level, keyManager } = slowProcess(3);
    const reported: string[] = [];
    level.rise(2, () => reported.push('two'));
    level.rise(3, () => reported.push('three'));
    level.rise(2, () => reported.push('two again'));
    expect(keyManager.map((kept) => kept.level)).toEqual([2]);
    keyManager[0]?.then(null);
    expect(reported).toEqual(['two', 'two again']);
    keyManager[1]?.then(null);
    expect([level.inForce, reported]).toEqual([3, ['two', 'two again', 'three']]);
  });

  it('is never above what the process knows, and says which process is too old', () => {
    const level = new ProcessLevel({ who: 'storage node az1-a', highest: 2 });
    let why: Error | null = null;
    level.rise(3, (reason) => {
      why = reason;
    });
    expect(isTidemarkError(why, 'WRONG_FORMAT')).toBe(true);
    expect(String(why)).toContain('storage node az1-a supports only level 2');
    expect(level.inForce).toBe(1);
  });

  it('rejects a release before 0.6.0 at any level, and says how to upgrade', () => {
    const level = new ProcessLevel({ who: 'c' });
    expect(level.whyIncompatible({ who: 'old', highest: 7 })?.message).toContain('Stop all processes');
    expect(level.whyIncompatible({ who: 'old', highest: 8 })).toBe(null);
  });

  it('rejects processes that do not support it', () => {
    const level = new ProcessLevel({ who: 'c', highest: 2, inForce: 2 });
    expect(level.whyIncompatible({ who: 'old', highest: FIRST_LEVEL })?.message).toContain(
      'old supports only level 1',
    );
    expect(level.whyIncompatible({ who: 'newer', highest: 3 })).toBe(null);
  });
});

describe('levels on a stream', () => {
  it('are announced in the first message after they rose', () => {
    const level = new ProcessLevel({ who: 'c', highest: 3 });
    const announcer = new LevelAnnouncer(level);
    expect(announcer.levelled({ text: 'a' })).toEqual({ text: 'a' });
    level.rise(3, () => {});
    expect(announcer.levelled({ text: 'b' })).toEqual({ text: 'b', level: 3 });
    expect(announcer.levelled({ text: 'c' })).toEqual({ text: 'c' });
    expect(new LevelAnnouncer(level).levelled({ text: 'd' })).toEqual({ text: 'd', level: 3 });
  });

  it('hold messages back, in their order, until this process acts at them', () => {
    const { level, keyManager } = slowProcess(3);
    const taken: string[] = [];
    const gate = new LevelGate<Message>(
      level,
      ({ text }) => taken.push(`${text} at ${level.inForce}`),
      () => taken.push('refused'),
    );
    gate.take({ text: 'a' });
    gate.take({ text: 'b', level: 2 });
    gate.take({ text: 'c' });
    gate.take({ text: 'd', level: 3 });
    gate.take({ text: 'e' });
    expect(taken).toEqual(['a at 1']);
    keyManager[0]?.then(null);
    expect(taken).toEqual(['a at 1', 'b at 2', 'c at 2']);
    keyManager[1]?.then(null);
    expect(taken).toEqual(['a at 1', 'b at 2', 'c at 2', 'd at 3', 'e at 3']);
  });

  it('keep the order when a message triggers another', () => {
    const level = new ProcessLevel({ who: 'c', highest: 2 });
    const taken: string[] = [];
    const gate = new LevelGate<Message>(
      level,
      ({ text }) => {
        taken.push(text);
        if (text === 'a') gate.take({ text: 'after a' });
      },
      () => taken.push('refused'),
    );
    gate.take({ text: 'a', level: 2 });
    gate.take({ text: 'b' });
    expect(taken).toEqual(['a', 'after a', 'b']);
  });

  it('end a stream that this process cannot follow', () => {
    const taken: string[] = [];
    const gate = new LevelGate<Message>(
      new ProcessLevel({ who: 'c', highest: 2 }),
      ({ text }) => taken.push(text),
      (why) => taken.push(why.message),
    );
    gate.take({ text: 'a', level: 3 });
    expect(taken).toEqual(['this cluster is at level 3, but c supports only level 2']);
  });
});
