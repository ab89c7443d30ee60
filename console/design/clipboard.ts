/** Writes text to the clipboard. Rejects if the browser refuses. */
export async function copyText(text: string): Promise<void> {
  if (navigator.clipboard !== undefined) return navigator.clipboard.writeText(text);
  // Pages on plain HTTP have no Clipboard API, so they copy a selection.
  const focused = document.activeElement;
  const area = document.createElement('textarea');
  area.value = ' ';
  area.className = 'heard';
  // The text is set in the event, because a text area would change its line endings.
  area.addEventListener('copy', (event) => {
    event.clipboardData?.setData('text/plain', text);
    event.preventDefault();
  });
  (document.querySelector('dialog[open]') ?? document.body).append(area);
  area.select();
  const isCopied = document.execCommand('copy');
  area.remove();
  if (focused instanceof HTMLElement) focused.focus();
  if (!isCopied) throw new Error('the browser did not allow copying');
}
