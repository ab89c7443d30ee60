/**
 * The SQL editor. It lives in a shadow root, where its styles can be constructed stylesheets. The page's
 * Content-Security-Policy allows only stylesheet files elsewhere.
 */
import {
  autocompletion,
  closeBrackets,
  closeBracketsKeymap,
  type CompletionContext,
  completionKeymap,
} from '@codemirror/autocomplete';
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { SQLite, sql } from '@codemirror/lang-sql';
import { bracketMatching, HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { Compartment, EditorState, type Extension, Prec } from '@codemirror/state';
import {
  drawSelection,
  EditorView,
  highlightActiveLine,
  highlightSpecialChars,
  keymap,
  lineNumbers,
} from '@codemirror/view';
import { tags } from '@lezer/highlight';
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import type { Table } from '../../state/schema.ts';
import { completeNames, namespaceOf } from './completion.ts';

export interface EditorHandle {
  readonly text: string;
  readonly selection: { readonly from: number; readonly to: number };
  readonly append: (text: string) => void;
  readonly select: (from: number, to: number) => void;
}

interface EditorProps {
  readonly start: string;
  readonly tables: readonly Table[];
  readonly functions: readonly string[];
  readonly onChange: (text: string) => void;
  /** Called at the start, and whenever the text or the selection changes. */
  readonly onMove: () => void;
  readonly onRun: () => void;
  readonly handle: { current: EditorHandle | null };
}

const LOOK = EditorView.theme({
  '&': { height: '100%', fontSize: '14px', color: 'var(--ink)', background: 'var(--ground)' },
  '&.cm-focused': { outline: 'none' },
  '.cm-scroller': { fontFamily: 'var(--code)', lineHeight: '1.6' },
  '.cm-content': { caretColor: 'var(--ink)', padding: '10px 0' },
  '.cm-cursor': { borderLeftColor: 'var(--ink)' },
  '.cm-gutters': { background: 'var(--ground)', color: 'var(--ink-faint)', border: 'none' },
  '.cm-activeLine': { background: 'color-mix(in srgb, var(--hover) 50%, transparent)' },
  '.cm-activeLineGutter': { background: 'transparent', color: 'var(--ink)' },
  '&.cm-focused > .cm-scroller > .cm-selectionLayer .cm-selectionBackground, .cm-selectionBackground': {
    background: 'color-mix(in srgb, var(--tide) 26%, transparent)',
  },
  '.cm-matchingBracket': { background: 'var(--tide-wash)', outline: 'none' },
  '.cm-tooltip': {
    border: '1px solid var(--line-strong)',
    borderRadius: '6px',
    background: 'var(--raised)',
    overflow: 'hidden',
  },
  '.cm-tooltip.cm-tooltip-autocomplete > ul': { fontFamily: 'var(--code)', fontSize: '13px' },
  '.cm-tooltip.cm-tooltip-autocomplete > ul > li': { padding: '3px 10px' },
  '.cm-tooltip-autocomplete ul li[aria-selected]': { background: 'var(--tide)', color: 'var(--tide-ink)' },
});

const COLOURS = HighlightStyle.define([
  { tag: tags.keyword, color: 'var(--tide)', fontWeight: '600' },
  { tag: [tags.string, tags.special(tags.string)], color: 'var(--good)' },
  { tag: [tags.number, tags.bool, tags.null], color: 'var(--past)' },
  { tag: tags.comment, color: 'var(--ink-faint)', fontStyle: 'italic' },
  { tag: tags.typeName, color: 'var(--past)' },
]);

export function Editor(props: EditorProps) {
  const host = useRef<HTMLDivElement>(null);
  const view = useRef<EditorView | null>(null);
  const latest = useRef(props);
  latest.current = props;
  const language = useRef(new Compartment());

  // The screen's own effects need the handle.
  useLayoutEffect(() => {
    const root = host.current!.shadowRoot ?? host.current!.attachShadow({ mode: 'open' });
    const run = (): boolean => {
      latest.current.onRun();
      return true;
    };
    const editor = new EditorView({
      root,
      parent: root as unknown as Element,
      state: EditorState.create({
        doc: props.start,
        selection: { anchor: props.start.length },
        extensions: [
          Prec.highest(keymap.of([{ key: 'Mod-Enter', run }])),
          keymap.of([...closeBracketsKeymap, ...defaultKeymap, ...historyKeymap, ...completionKeymap]),
          lineNumbers(),
          history(),
          drawSelection(),
          highlightActiveLine(),
          highlightSpecialChars(),
          bracketMatching(),
          closeBrackets(),
          autocompletion(),
          syntaxHighlighting(COLOURS),
          language.current.of(languageOf(props)),
          EditorView.lineWrapping,
          EditorView.contentAttributes.of({ 'aria-label': 'SQL', spellcheck: 'false' }),
          EditorView.updateListener.of((update) => {
            if (update.docChanged) latest.current.onChange(update.state.doc.toString());
            if (update.docChanged || update.selectionSet) latest.current.onMove();
          }),
          LOOK,
        ],
      }),
    });
    view.current = editor;
    props.handle.current = {
      get text() {
        return editor.state.doc.toString();
      },
      get selection() {
        return editor.state.selection.main;
      },
      append: (text) => {
        const { length } = editor.state.doc;
        const insert = editor.state.toText(text);
        editor.dispatch({
          changes: { from: length, insert },
          selection: { anchor: length + insert.length },
          scrollIntoView: true,
        });
        editor.focus();
      },
      select: (from, to) => {
        const end = editor.state.doc.length;
        editor.dispatch({
          selection: { anchor: Math.min(from, end), head: Math.min(to, end) },
          scrollIntoView: true,
        });
        editor.focus();
      },
    };
    editor.focus();
    props.onMove();
    return () => {
      props.handle.current = null;
      editor.destroy();
    };
  }, []);

  useEffect(() => {
    view.current?.dispatch({ effects: language.current.reconfigure(languageOf(props)) });
  }, [props.tables, props.functions]);

  return <div ref={host} class="editor" />;
}

/** Configures completion of keywords, tables, columns and functions. */
function languageOf({ tables, functions }: EditorProps): Extension {
  const autocomplete = (context: CompletionContext) => completeNames(context, tables, functions);
  return [
    sql({ dialect: SQLite, schema: namespaceOf(tables), upperCaseKeywords: true }),
    SQLite.language.data.of({ autocomplete }),
  ];
}
