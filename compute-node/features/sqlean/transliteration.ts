/** The functions of the module `fuzzy` for text outside ASCII. */
import { type Call, type Definition, ResultBuffer, scalar } from './call.ts';
import { after, codeAt } from './utf8.ts';

/** Each entry is a spelling in ASCII, followed by the characters that have it. Other characters become `?`. */
const SPELLINGS = `'nŉ :÷ AÀÁÂÃĀĂĄΆΑА AEÆ AaÅ AeÄ BΒБḂ CÇĆĊČ ChĈΧЧ DÐĎĐΔЂЋЏДḊ EÈÉÊËĒĔĖĘĚΈΕЀЁЄЕЭ FΦФḞ
  GĞĠĢΓЃГ GhĜ HĦ HhĤ IÌÍÎÏĨĪĬĮİΉΊΗΙΪІЇЉЍИЙ IJĲ IaЯ IuЮ JЈ JhĴ KĶΚЌК KhХ LĹĻĽŁΛЛ L.Ŀ MΜМṀ NÑŃŅŇΝЊН NGŊ
  OÒÓÔÕØŌŎŐΌΏΟΩО OEŒ OeÖ PΠПṖ PsΨ RŔŖŘΡР SŚŞŠȘΣСṠ ShŜШ ShchЩ TŢŤŦȚΤТṪ TcЦ ThÞΘ UÙÚÛŨŪŬŮŰŲЎУ UeÜ VВ WŴẀẂẄ
  XΞ YÝŶŸΎΥΫЫЬỲ ZŹŻŽΖЅЗ ZhЖ aàáâãāăąάαЪаъ aaå aeäæ bβбḃ cçćċč chĉχч dðďđδдђћџḋ eèéêëēĕėęěέεеэѐёє fƒφфḟ
  ffﬀ fiﬁ flﬂ gğġģγгѓ ghĝ hħ hhĥ iìíîïĩīĭįıΐήίηιϊώийіїљѝ iaя ijĳ iuю jј jhĵ kķĸκкќ khх lĺļľłλл l.ŀ mμмṁ
  nñńņňνнњ ngŋ oòóôõøōŏőοωόо oeöœ pπпṗ psψ rŕŗřρр sśşšſșσсṡ shŝш shchщ ssß stﬅﬆ tţťŧțτтṫ tcц thþθ
  uµùúûũūŭůűųуў ueü vв wŵẁẃẅ x×ξ yýÿŷυϋύыьỳ zźżžζзѕ zhж`;
let spellings: ReadonlyMap<number, string> | undefined;

/** The codes of ISO 15924, with the first and the last code point of their scripts. */
const LATIN = 215;
const SCRIPTS = [
  [LATIN, 0x80, 0x2ae],
  [200, 0x386, 0x3ce],
  [220, 0x400, 0x4ff],
  [125, 0x590, 0x5ff],
  [160, 0x600, 0x6ff],
] as const;
const [MIXED, UNKNOWN] = [998, 999];

export const TRANSLITERATION: readonly Definition[] = [
  scalar('fuzzy_translit translit', [1], transliterate),
  scalar('fuzzy_script script_code', [1], scriptOf),
];

function transliterate(call: Call): ResultBuffer {
  spellings ??= new Map(
    SPELLINGS.split(/[ \n]+/).flatMap((entry) => {
      const spelling = entry.replace(/[^!-~]+$/, '');
      return Array.from(entry.slice(spelling.length), (one) => [one.charCodeAt(0), spelling] as const);
    }),
  ).set(0xa0, ' ');
  const [text, output] = [call.isNull(0) ? '' : call.text(0), new ResultBuffer(call)];
  for (let at = 0; at < text.length; at = after(text, at)) {
    const code = codeAt(text, at);
    if (code < 0x80) output.addByte(code);
    else output.add(spellings.get(code) ?? '?');
  }
  return output;
}

/** Digits count as Latin only in a text without letters. */
function scriptOf(call: Call): bigint {
  const text = call.isNull(0) ? '' : call.bytes(0);
  const found = new Set<number>(/[A-Za-z']/.test(text) ? [LATIN] : []);
  for (let at = 0; at < text.length; at = after(text, at)) {
    call.spend(1);
    const code = codeAt(text, at);
    for (const [script, first, last] of SCRIPTS) if (code >= first && code <= last) found.add(script);
  }
  const [only = /\d/.test(text) ? LATIN : UNKNOWN] = found;
  return BigInt(found.size > 1 ? MIXED : only);
}
