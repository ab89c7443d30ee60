/** The golden values of the registers of a cluster's protections. They need no level, since earlier releases never read them. */
import {
  decodeLastOverride,
  encodeLastOverride,
  decodeProtections,
  encodeProtections,
  type Protections,
} from '../../src/register/protections.ts';
import type { GoldenCase } from './golden-case.ts';

const PROTECTIONS: Protections = {
  tokens: { audience: 'tidemark', issuer: '' },
  backup: {
    url: 's3://shop/prod',
    keepMs: 31_536_000_000,
    volumes: ['main', 'app-*'],
    isEncrypted: true,
    isUsed: false,
    home: { clusterName: 'shop', hostName: '', addresses: ['az1-a:7100', 'az1-b:7100'] },
  },
  isEncrypted: true,
};

export const PROTECTION_CASES: readonly GoldenCase[] = [
  {
    name: 'register-protections',
    encode: () => encodeProtections(PROTECTIONS),
    decode: decodeProtections,
    value: PROTECTIONS,
  },
];

export const OVERRIDE_CASES: readonly GoldenCase[] = [
  {
    name: 'register-token-override',
    encode: () => encodeLastOverride(2),
    decode: decodeLastOverride,
    value: 2,
  },
];
