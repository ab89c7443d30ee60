/**
 * Maps characters between upper and lower case, one to one. The tables are fixed, because JavaScript's own change
 * with the version of Node.js, and an index must get the same results on every compute node.
 */

/**
 * Each entry is `FIRST[-LAST[/STEP]]:TARGET` in hexadecimal: FIRST maps to TARGET, and the others at the same
 * distance. Upper case is the reverse of lower case, and folded case is lower case, apart from their exceptions.
 */
const LOWER = `41-5a:61 c0-d6:e0 d8-de:f8 100-12e/2:101 130:69 132-136/2:133 139-147/2:13a
  14a-176/2:14b 178:ff 179-17d/2:17a 181:253 182-184/2:183 186:254 187:188 189-18a:256 18b:18c 18e:1dd
  18f:259 190:25b 191:192 193:260 194:263 196:269 197:268 198:199 19c:26f 19d:272 19f:275 1a0-1a4/2:1a1
  1a6:280 1a7:1a8 1a9:283 1ac:1ad 1ae:288 1af:1b0 1b1-1b2:28a 1b3-1b5/2:1b4 1b7:292 1b8:1b9 1bc:1bd
  1c4:1c6 1c7:1c9 1ca:1cc 1cd-1db/2:1ce 1de-1ee/2:1df 1f1:1f3 1f4:1f5 1f6:195 1f7:1bf 1f8-21e/2:1f9
  220:19e 222-232/2:223 23a:2c65 23b:23c 23d:19a 23e:2c66 241:242 243:180 244:289 245:28c 246-24e/2:247
  370-372/2:371 376:377 37f:3f3 386:3ac 388-38a:3ad 38c:3cc 38e-38f:3cd 391-3a1:3b1 3a3-3ab:3c3 3cf:3d7
  3d8-3ee/2:3d9 3f4:3b8 3f7:3f8 3f9:3f2 3fa:3fb 3fd-3ff:37b 400-40f:450 410-42f:430 460-480/2:461
  48a-4be/2:48b 4c0:4cf 4c1-4cd/2:4c2 4d0-52e/2:4d1 531-556:561 10a0-10c5:2d00 10c7:2d27 10cd:2d2d
  13a0-13ef:ab70 13f0-13f5:13f8 1c90-1cba:10d0 1cbd-1cbf:10fd 1e00-1e94/2:1e01 1e9e:df 1ea0-1efe/2:1ea1
  1f08-1f0f:1f00 1f18-1f1d:1f10 1f28-1f2f:1f20 1f38-1f3f:1f30 1f48-1f4d:1f40 1f59-1f5f/2:1f51
  1f68-1f6f:1f60 1fb8-1fb9:1fb0 1fba-1fbb:1f70 1fc8-1fcb:1f72 1fd8-1fd9:1fd0 1fda-1fdb:1f76
  1fe8-1fe9:1fe0 1fea-1feb:1f7a 1fec:1fe5 1ff8-1ff9:1f78 1ffa-1ffb:1f7c 2126:3c9 212a:6b 212b:e5
  2132:214e 2183:2184 2c00-2c2f:2c30 2c60:2c61 2c62:26b 2c63:1d7d 2c64:27d 2c67-2c6b/2:2c68 2c6d:251
  2c6e:271 2c6f:250 2c70:252 2c72:2c73 2c75:2c76 2c7e-2c7f:23f 2c80-2ce2/2:2c81 2ceb-2ced/2:2cec
  2cf2:2cf3 a640-a66c/2:a641 a680-a69a/2:a681 a722-a72e/2:a723 a732-a76e/2:a733 a779-a77b/2:a77a
  a77d:1d79 a77e-a786/2:a77f a78b:a78c a78d:265 a790-a792/2:a791 a796-a7a8/2:a797 a7aa:266 a7ab:25c
  a7ac:261 a7ad:26c a7ae:26a a7b0:29e a7b1:287 a7b2:29d a7b3:ab53 a7b4-a7c2/2:a7b5 a7c4:a794 a7c5:282
  a7c6:1d8e a7c7-a7c9/2:a7c8 a7d0:a7d1 a7d6-a7d8/2:a7d7 a7f5:a7f6 ff21-ff3a:ff41`;
const UPPER_EXCEPTIONS = `69-6b/2:49 b5:39c df:df e5:c5 131:49 17f:53 3b8:398 3c2:3a3 3c9:3a9 3d0:392
  3d1:398 3d5:3a6 3d6:3a0 3f0:39a 3f1:3a1 3f5:395 1c80:412 1c81:414 1c82:41e 1c83-1c84:421 1c85:422
  1c86:42a 1c87:462 1c88:a64a 1e9b:1e60 1f80-1f87:1f88 1f90-1f97:1f98 1fa0-1fa7:1fa8
  1fb3:1fbc 1fbe:399 1fc3:1fcc 1ff3:1ffc`;
const FOLDED_EXCEPTIONS = `b5:3bc 130:130 17f:73 1c5:1c6 1c8:1c9 1cb:1cc 1f2:1f3 345:3b9 3c2:3c3 3d0:3b2
  3d1:3b8 3d5:3c6 3d6:3c0 3f0:3ba 3f1:3c1 3f5:3b5 13a0-13f5:13a0 13f8-13fd:13f0 1c80:432 1c81:434
  1c82:43e 1c83-1c84:441 1c85:442 1c86:44a 1c87:463 1c88:a64b 1e9b:1e61 1f88-1f8f:1f80 1f98-1f9f:1f90
  1fa8-1faf:1fa0 1fbc:1fb3 1fbe:3b9 1fcc:1fc3 1ffc:1ff3 2160-216f:2170 24b6-24cf:24d0 ab70-abbf:13a0`;
const WORD_RANGES = `30-39 41-5a 5f 61-7a aa ba c0-d6 d8-f6 f8-2b8 2e0-2e4 370-373 375-377 37a-37d 37f
  384 386 388-38a 38c 38e-3a1 3a3-3e1 3f0-484 487-52f 600-604 606-60b 60d-61a 61c-61e 620-63f 641-64a
  656-66f 671-6dc 6de-6ff 750-77f 7c0-7c9 870-88e 890-891 898-8e1 8e3-950 955-963 966-97f 9e6-9ef a66-a6f
  ae6-aef b66-b6f be6-bef c66-c6f ce6-cef d66-d6f de6-def e50-e59 ed0-ed9 f20-f29 1040-1049 1090-1099
  16ee-16f0 17e0-17e9 1810-1819 1946-194f 19d0-19d9 1a80-1a89 1a90-1a99 1b50-1b59 1bb0-1bb9 1c40-1c49
  1c50-1c59 1c80-1c88 1d00-1dbf 1e00-1f15 1f18-1f1d 1f20-1f45 1f48-1f4d 1f50-1f57 1f59 1f5b 1f5d
  1f5f-1f7d 1f80-1fb4 1fb6-1fc4 1fc6-1fd3 1fd6-1fdb 1fdd-1fef 1ff2-1ff4 1ff6-1ffe 203f-2040 2054 2071
  207f 2090-209c 2126 212a-212b 2132 214e 2160-2188 2c60-2c7f 2de0-2dff 2e80-2e99 2e9b-2ef3 2f00-2fd5
  3005 3007 3021-3029 3038-303b 3400-4dbf 4e00-9fff a620-a629 a640-a69f a6e6-a6ef a722-a787 a78b-a7ca
  a7d0-a7d1 a7d3 a7d5-a7d9 a7f2-a7ff a8d0-a8d9 a8e0-a909 a9d0-a9d9 a9f0-a9f9 aa50-aa59 ab30-ab5a
  ab5c-ab69 abf0-abf9 f900-fa6d fa70-fad9 fb00-fb06 fb50-fbc2 fbd3-fd3d fd40-fd8f fd92-fdc7 fdcf
  fdf0-fdff fe2e-fe2f fe33-fe34 fe4d-fe4f fe70-fe74 fe76-fefc ff10-ff19 ff21-ff3a ff3f ff41-ff5a`;

type CaseMaps = Readonly<Record<'lower' | 'upper' | 'folded', ReadonlyMap<number, number>>>;
let maps: CaseMaps | undefined;
let wordRanges: readonly (readonly number[])[] | undefined;

function numbersOf(entry: string): readonly number[] {
  return entry.split(/[-/]/).map((digits) => Number.parseInt(digits, 16));
}

function pairsOf(table: string): readonly (readonly [number, number])[] {
  return table.split(/\s+/).flatMap((entry) => {
    const [target = 0, first = 0, last = first, step = 1] = numbersOf(entry.replace(/(.*):(.*)/, '$2-$1'));
    return Array.from(
      { length: (last - first) / step + 1 },
      (_, i) => [first + i * step, target + i * step] as const,
    );
  });
}

function load(): CaseMaps {
  const lower = pairsOf(LOWER);
  maps = {
    lower: new Map(lower),
    upper: new Map([...lower.map(([from, to]) => [to, from] as const), ...pairsOf(UPPER_EXCEPTIONS)]),
    folded: new Map([...lower, ...pairsOf(FOLDED_EXCEPTIONS)]),
  };
  return maps;
}

export function lowerCase(code: number): number {
  return (maps ?? load()).lower.get(code) ?? code;
}

export function upperCase(code: number): number {
  return (maps ?? load()).upper.get(code) ?? code;
}

export function foldedCase(code: number): number {
  return (maps ?? load()).folded.get(code) ?? code;
}

/** Returns true if the letter after this character does not begin a word. */
export function isInWord(code: number): boolean {
  wordRanges ??= WORD_RANGES.split(/\s+/).map(numbersOf);
  const [first = 0] = wordRanges.find(([first = 0, last = first]) => code <= last) ?? [
    Number.POSITIVE_INFINITY,
  ];
  return code >= first;
}
