/**
 * Tests how often a thread collects its garbage while memory is short. The clock and the collections are stand-ins.
 * The schedule belongs to the thread, so this file cannot share a process with others.
 */
import { Session } from 'node:inspector/promises';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import {
  expectGarbage,
  hasSpareMemory,
  memoryAllowance,
  setMemoryAllowance,
} from '../../src/adapters/process-memory.ts';
import { MIB } from '../../src/base/limits.ts';

const USUAL = memoryAllowance();
let residentBytes: number;
let pauseMs: number;
let collections: number;

beforeAll(() => {
  vi.useFakeTimers();
  setMemoryAllowance({ ...USUAL, ceilingBytes: 448 * MIB });
});

beforeEach(() => {
  [residentBytes, pauseMs, collections] = [300 * MIB, 200, 0];
  vi.spyOn(process.memoryUsage, 'rss').mockImplementation(() => residentBytes);
  vi.spyOn(Session.prototype, 'post').mockImplementation(() => {
    collections += 1;
    return new Promise<never>((resolve) => setTimeout(resolve as () => void, pauseMs));
  });
});

afterEach(async () => {
  await vi.advanceTimersByTimeAsync(60_000);
  vi.restoreAllMocks();
});

afterAll(() => {
  setMemoryAllowance(USUAL);
  vi.useRealTimers();
});

async function askForMemory(seconds: number) {
  for (let i = 0; i < 10 * seconds; i++) {
    hasSpareMemory();
    await vi.advanceTimersByTimeAsync(100);
  }
}

it('does not collect while memory is ample', async () => {
  residentBytes = 200 * MIB;
  await askForMemory(10);
  expect(collections).toBe(0);
});

it('spends a small part of its time on collections while memory stays short', async () => {
  await askForMemory(60);
  expect(collections).toBeGreaterThan(5);
  expect(collections * pauseMs).toBeLessThan(60_000 / 25);
});

it('collects within a second when the process has grown', async () => {
  await askForMemory(2);
  expect(collections).toBe(1);
  residentBytes += 40 * MIB;
  await askForMemory(1);
  expect(collections).toBe(2);
});

it('collects three times after the last allocation, also after a long stall', async () => {
  pauseMs = 5_000;
  expectGarbage();
  await vi.advanceTimersByTimeAsync(25_000);
  expect(collections).toBe(3);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(collections).toBe(3);
});
