const names = [
  'ink',
  'soft',
  'line',
  'strong-line',
  'surface',
  'accent',
  'good',
  'ok',
  'failed',
  'unknown',
  'wrong',
  'fault',
  'bar-ink',
  'unknown-ink',
] as const

export type Palette = Readonly<Record<(typeof names)[number], string>>

let current: Palette | undefined

/** The current colors of the style sheet, light or dark. */
export function palette(): Palette {
  if (current !== undefined) return current
  const probe = document.createElement('i')
  document.body.append(probe)
  const colors = names.map((name) => {
    probe.style.color = `var(--${name})`
    return [name, getComputedStyle(probe).color]
  })
  probe.remove()
  return (current = Object.fromEntries(colors) as Palette)
}

/** Clears the cached colors. Call it after the theme changes. */
export function forgetPalette(): void {
  current = undefined
}
