import { describe, expect, it } from 'vitest';
import { isTidemarkError } from '../../../../src/base/errors.ts';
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
    const { level, keyManager } = slowProcess(13);
    const reported: (Error | null)[] = [];
    level.rise(12, (why) => reported.push(why));
    expect([level.inForce, reported]).toEqual([11, []]);
    keyManager[0]?.then(null);
    expect([level.inForce, reported]).toEqual([12, [null]]);
  });

  it('stays unchanged if it cannot be persisted, and is retried on the next request', () => {
    const { level, keyManager } = slowProcess(12);
    const reported: (Error | null)[] = [];
    level.rise(12, (why) => reported.push(why));
    keyManager[0]?.then(new Error('the disk fails'));
    expect([level.inForce, reported[0]?.message]).toEqual([11, 'the disk fails']);
    level.rise(12, (why) => reported.push(why));
    keyManager[1]?.then(null);
    expect([level.inForce, reported[1]]).toEqual([12, null]);
  });

  it('is persisted one at a time, and all waiters are notified', () => {
    const { level, keyManager } = slowProcess(13);
    const reported: string[] = [];
    level.rise(12, () => reported.push('two'));
    level.rise(13, () => reported.push('three'));
    level.rise(12, () => reported.push('two again'));
    expect(keyManager.map((kept) => kept.level)).toEqual([12]);
    keyManager[0]?.then(null);
    expect(reported).toEqual(['two', 'two again']);
    keyManager[1]?.then(null);
    expect([level.inForce, reported]).toEqual([13, ['two', 'two again', 'three']]);
  });

  it('is never above what the process knows, and says which process is too old', () => {
    const level = new ProcessLevel({ who: 'storage node az1-a', highest: 12 });
    let why: Error | null = null;
    level.rise(13, (reason) => {
      why = reason;
    });
    expect(isTidemarkError(why, 'WRONG_FORMAT')).toBe(true);
    expect(String(why)).toContain('storage node az1-a supports only level 12');
    expect(level.inForce).toBe(11);
  });

  it('rejects a release before 0.9.0, and says how to upgrade', () => {
    const level = new ProcessLevel({ who: 'c' });
    expect(level.whyIncompatible({ who: 'old', highest: 10 })?.message).toMatch(
      /Stop all processes of all regions.*`tidemark upgrade`/,
    );
    expect(level.whyIncompatible({ who: 'old', highest: 11 })).toBe(null);
  });

  it('rejects processes that do not support it', () => {
    const level = new ProcessLevel({ who: 'c', highest: 12, inForce: 12 });
    expect(level.whyIncompatible({ who: 'old', highest: 11 })?.message).toContain(
      'old supports only level 11',
    );
    expect(level.whyIncompatible({ who: 'newer', highest: 13 })).toBe(null);
  });
});

describe('levels on a stream', () => {
  it('are announced in the first message, and in the first after a rise', () => {
    const level = new ProcessLevel({ who: 'c', highest: 13 });
    const announcer = new LevelAnnouncer(level);
    expect(announcer.levelled({ text: 'a' })).toEqual({ text: 'a', level: 11 });
    level.rise(13, () => {});
    expect(announcer.levelled({ text: 'b' })).toEqual({ text: 'b', level: 13 });
    expect(announcer.levelled({ text: 'c' })).toEqual({ text: 'c' });
    expect(new LevelAnnouncer(level).levelled({ text: 'd' })).toEqual({ text: 'd', level: 13 });
  });

  it('hold messages back, in their order, until this process acts at them', () => {
    const { level, keyManager } = slowProcess(13);
    const taken: string[] = [];
    const gate = new LevelGate<Message>(
      level,
      ({ text }) => taken.push(`${text} at ${level.inForce}`),
      () => taken.push('refused'),
    );
    gate.take({ text: 'a' });
    gate.take({ text: 'b', level: 12 });
    gate.take({ text: 'c' });
    gate.take({ text: 'd', level: 13 });
    gate.take({ text: 'e' });
    expect(taken).toEqual(['a at 11']);
    keyManager[0]?.then(null);
    expect(taken).toEqual(['a at 11', 'b at 12', 'c at 12']);
    keyManager[1]?.then(null);
    expect(taken).toEqual(['a at 11', 'b at 12', 'c at 12', 'd at 13', 'e at 13']);
  });

  it('keep the order when a message triggers another', () => {
    const level = new ProcessLevel({ who: 'c', highest: 12 });
    const taken: string[] = [];
    const gate = new LevelGate<Message>(
      level,
      ({ text }) => {
        taken.push(text);
        if (text === 'a') gate.take({ text: 'after a' });
      },
      () => taken.push('refused'),
    );
    gate.take({ text: 'a', level: 12 });
    gate.take({ text: 'b' });
    expect(taken).toEqual(['a', 'after a', 'b']);
  });

  it('end a stream that this process cannot follow', () => {
    const taken: string[] = [];
    const gate = new LevelGate<Message>(
      new ProcessLevel({ who: 'c', highest: 12 }),
      ({ text }) => taken.push(text),
      (why) => taken.push(why.message),
    );
    gate.take({ text: 'a', level: 13 });
    expect(taken).toEqual(['this cluster is at level 13, but c supports only level 12']);
  });
});
