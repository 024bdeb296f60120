import type { JSX } from 'preact'

interface CountFieldProps {
  readonly label: string
  readonly value: number
  readonly max: number
  readonly onChange: (value: number) => void
}

/** A choice of the whole numbers from 1 to `max`. */
export function CountField({ label, value, max, onChange }: CountFieldProps): JSX.Element {
  return (
    <label>
      <span class="figure-note">{label}</span>
      <select
        class="figure-field"
        value={value}
        onChange={(event) => onChange(Number(event.currentTarget.value))}
      >
        {Array.from({ length: max }, (_, i) => i + 1).map((count) => (
          <option key={count} value={count}>
            {count}
          </option>
        ))}
      </select>
    </label>
  )
}
