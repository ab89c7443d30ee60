/** The phonetic codes of the module `fuzzy`: Soundex, refined Soundex and Caverphone 2.0. */
import { type Call, type Definition, type Result, ResultBuffer, scalar } from './call.ts';
import { requireAscii } from './distances.ts';

/** The digits of the letters from A to Z. */
const SOUNDEX_DIGITS = '01230120022455012623010202';
const REFINED_DIGITS = '01360240043788015936020505';
const SOUNDEX_LENGTH = 4;
const CAVERPHONE_LENGTH = 10;
/** A replacement keeps a record of each match until it has found all. */
const BYTES_PER_MATCH = 48;

/** Each rule is a pattern and its replacement. As in SQLean, capital letters are dropped, not converted. */
const CAVERPHONE_RULES = `[^a-z]= e$= ^(c|r|t|en|tr)ough=$1ou2f ^gn=2n mb$=m2 cq=2q c([iey])=s$1 tch=2ch [cqx]=k v=f dg=2g
  ti([oa])=si$1 d=t ph=fh b=p sh=s2 z=s ^[aeiou]=A [aeiou]=3 j=y ^y3=Y3 ^y=A y=3 3gh3=3kh3 gh=22 g=k
  s+=S t+=T p+=P k+=K f+=F m+=M n+=N w(h?3)=W$1 w$=3 w=2 ^h=A h=2 r3=R3 r$=3 r=2 l3=L3 l$=3 l=2 2= 3$=A 3=`;
let caverphoneRules: readonly (readonly [RegExp, string])[] | undefined;

export const PHONETICS: readonly Definition[] = [
  ofWord('fuzzy_soundex soundex', soundex),
  ofWord('fuzzy_rsoundex rsoundex', (call, word) => {
    const code = new ResultBuffer(call).add(word.charAt(0).toUpperCase());
    for (let at = 0; at < word.length; at += 1) {
      const digit = digitAt(REFINED_DIGITS, word, at);
      code.add(at === 0 || digit !== digitAt(REFINED_DIGITS, word, at - 1) ? digit : '');
    }
    return code;
  }),
  ofWord('fuzzy_caver caverphone', caverphone),
];

function ofWord(names: string, encode: (call: Call, word: string) => Result): Definition {
  return scalar(names, [1], (call) => {
    const word = requireAscii(call.text(0));
    return word === '' ? '' : encode(call, word);
  });
}

function digitAt(digits: string, word: string, at: number): string {
  return digits[(word.charCodeAt(at) | 0x20) - 0x61] ?? '0';
}

function soundex(call: Call, word: string): string {
  const digitOf = (at: number): string => digitAt(SOUNDEX_DIGITS, word, at);
  let code = word.charAt(0).toUpperCase();
  for (let at = 1; at < word.length && code.length < SOUNDEX_LENGTH; at += 1) {
    call.spend(1);
    const previous = 'hw'.includes(word.charAt(at - 1)) ? at - 2 : at - 1;
    if (digitOf(at) !== '0' && digitOf(at) !== digitOf(previous)) code += digitOf(at);
  }
  return code.padEnd(SOUNDEX_LENGTH, '0');
}

function caverphone(call: Call, word: string): string {
  caverphoneRules ??= CAVERPHONE_RULES.split(/\s+/).map((rule) => {
    const [pattern = '', replacement = ''] = rule.split('=');
    return [new RegExp(pattern, 'g'), replacement];
  });
  call.reserve(BYTES_PER_MATCH * word.length);
  let code = word;
  for (const [pattern, replacement] of caverphoneRules) {
    call.spend(code.length);
    code = code.replace(pattern, replacement);
  }
  return code.slice(0, CAVERPHONE_LENGTH).padEnd(CAVERPHONE_LENGTH, '1');
}
