import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'

export interface Expansion {
  readonly isOpen: boolean
  readonly toggle: () => void
}

/** The state of each row of a table in which one row is open at most. */
export function useExpansion(): (row: string) => Expansion {
  const [open, setOpen] = useState<string | undefined>(undefined)
  return (row) => ({ isOpen: open === row, toggle: () => setOpen(open === row ? undefined : row) })
}

interface Props {
  readonly of: Expansion
  readonly children: ComponentChildren
}

/** The title of a row, which opens it. */
export const ExpandableTitle = ({ of, children }: Props) => (
  <th scope="row">
    <button type="button" class="plain" aria-expanded={of.isOpen} onClick={of.toggle}>
      {children}
    </button>
  </th>
)

/** Stands below a row while it is open. */
export const Details = ({ of, columns, children }: Props & { readonly columns: number }) =>
  of.isOpen && (
    <tr>
      <td colSpan={columns} class="details">
        <div>{children}</div>
      </td>
    </tr>
  )
