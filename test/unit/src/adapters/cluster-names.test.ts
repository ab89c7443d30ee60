import { cpSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { clusterNameOf, isCopyOf } from '../../../../src/adapters/cluster-names.ts';

it('takes disks for a copy only if both names are given and differ', () => {
  expect(isCopyOf('staging', 'production')).toBe(true);
  expect(isCopyOf('production', 'production')).toBe(false);
  expect(isCopyOf('production', '')).toBe(false);
  expect(isCopyOf('', 'production')).toBe(false);
});

it('tells a copied directory from one that was moved or put back', () => {
  const root = mkdtempSync(join(tmpdir(), 'tidemark-names-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [data, copy, moved] = [join(root, 'data'), join(root, 'copy'), join(root, 'moved')];
  mkdirSync(data);
  const former = clusterNameOf(data);
  cpSync(data, copy, { recursive: true });
  expect(isCopyOf(clusterNameOf(copy), former)).toBe(true);
  renameSync(data, moved);
  expect(isCopyOf(clusterNameOf(moved), former)).toBe(false);
  renameSync(copy, data);
  expect(isCopyOf(clusterNameOf(data), former)).toBe(false);
});
