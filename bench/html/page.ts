/** Renders the report as one self-contained page, without scripts, fonts or external images. */
import {
  type BenchReport,
  isBusy,
  type JudgedTarget,
  type SuiteReport,
  summaryLine,
  verdictText,
} from '../report.ts';
import type { Table } from '../suite.ts';
import { chartSvg } from './chart.ts';
import { escapeHtml } from './escape.ts';
import { STYLE } from './style.ts';

export function htmlPage(report: BenchReport): string {
  const { command, at, machine, commit, suites } = report;
  const { cpu, cores, memoryGiB, node, os, loadBefore } = machine;
  const busy = isBusy(machine)
    ? `<p class="warn">The machine was busy when the run began (load ${loadBefore} on ${cores} cores), so these figures are worse than on an idle machine.</p>`
    : '';
  const links = suites
    .map(({ suite }) => `<a href="#${escapeHtml(suite)}">${escapeHtml(suite)}</a>`)
    .join('');
  return (
    '<!doctype html><html lang="en"><head><meta charset="utf-8">' +
    '<meta name="viewport" content="width=device-width,initial-scale=1"><title>Tidemark benchmark report</title>' +
    `<style>${STYLE}</style></head><body><main><h1>Tidemark benchmark report</h1>` +
    `<div class="soft">${escapeHtml(at.slice(0, 16).replace('T', ' '))} UTC${commit === null ? '' : ` · commit ${escapeHtml(commit)}`}<br>` +
    `${escapeHtml(cpu)}, ${cores} cores, ${memoryGiB} GiB · Node ${escapeHtml(node)} · ${escapeHtml(os)}<br>` +
    `<code>${escapeHtml(command)}</code></div>${busy}<p>${escapeHtml(summaryLine(report))}</p><nav>${links}</nav>` +
    `${suites.map(suiteHtml).join('')}</main></body></html>\n`
  );
}

function suiteHtml(report: SuiteReport): string {
  const { suite, about, tookSeconds, tables, charts, targets, summary = [], failure } = report;
  const drawn = (charts ?? []).map(chartSvg).join('');
  return (
    `<section id="${escapeHtml(suite)}"><h2>${escapeHtml(suite)}</h2>` +
    `<div class="soft">${escapeHtml(about)} · ${tookSeconds} s</div>` +
    (failure === null ? '' : `<pre class="warn">${escapeHtml(failure)}</pre>`) +
    (summary.length === 0 ? '' : `<p>${escapeHtml(summary.join(' '))}</p>`) +
    (drawn === '' ? '' : `<div class="charts">${drawn}</div>`) +
    tables.map(tableHtml).join('') +
    `${targetsHtml(targets)}</section>`
  );
}

function tableHtml({ title, head, rows, note }: Table): string {
  const cells = (tag: string, row: readonly string[]): string =>
    `<tr>${row.map((cell) => `<${tag}>${escapeHtml(cell)}</${tag}>`).join('')}</tr>`;
  return (
    `<h3>${escapeHtml(title)}</h3><div class="scroll"><table>${cells('th', head)}` +
    `${rows.map((row) => cells('td', row)).join('')}</table></div>` +
    (note === undefined ? '' : `<p class="soft note">${escapeHtml(note)}</p>`)
  );
}

function targetsHtml(targets: readonly JudgedTarget[]): string {
  if (targets.length === 0) return '';
  const items = targets.map((target) => {
    const look = target.isMet === null ? 'soft' : target.isMet ? 'good' : 'bad';
    return `<li class="${look}">${escapeHtml(verdictText(target))}</li>`;
  });
  return `<h3>Targets</h3><ul>${items.join('')}</ul>`;
}
