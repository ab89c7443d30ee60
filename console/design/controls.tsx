/** The buttons, lists and check boxes that all screens and dialogs use. */
import type { ComponentProps } from 'preact';

type ButtonProps = Omit<ComponentProps<'button'>, 'class' | 'type' | 'role'>;

/** `look` has further classes, such as `main` or `plain icon`. */
export function Button({ look, ...props }: ButtonProps & { readonly look?: string }) {
  return <button type="button" class={look === undefined ? 'button' : `button ${look}`} {...props} />;
}

/** An entry of a menu. */
export function MenuItem(props: ButtonProps) {
  return <button type="button" class="choice" {...props} />;
}

interface SelectProps<Value> {
  /** It is needed unless a label surrounds the list. */
  readonly label?: string;
  readonly value: Value;
  readonly options: readonly (readonly [value: string, text: string])[];
  readonly onChoose: (value: Value) => void;
}

export function Select<Value extends string>({ label, value, options, onChoose }: SelectProps<Value>) {
  return (
    <select
      class="field"
      aria-label={label}
      value={value}
      onChange={(event) => onChoose(event.currentTarget.value as Value)}
    >
      {options.map(([option, text]) => (
        <option key={option} value={option}>
          {text}
        </option>
      ))}
    </select>
  );
}

interface CheckProps {
  readonly label: string;
  readonly value: boolean;
  readonly onChange: (isChecked: boolean) => void;
}

export function Check({ label, value, onChange }: CheckProps) {
  return (
    <label class="row">
      <input type="checkbox" checked={value} onChange={(event) => onChange(event.currentTarget.checked)} />
      {label}
    </label>
  );
}
