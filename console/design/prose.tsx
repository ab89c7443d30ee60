/** Shows a message of the compute node, whose commands stand between backticks. Other backticks may be the user's own. */
const COMMAND = /`((?:tidemark|npx|--|\.[a-z]|[A-Z]{3,} )[^`]*)`/;

export function Prose({ text }: { readonly text: string }) {
  return <>{text.split(COMMAND).map((part, i) => (i % 2 === 0 ? part : <code key={i}>{part}</code>))}</>;
}
