import { forgetPalette } from './palette.ts'

const choices = ['system', 'light', 'dark'] as const
type Choice = (typeof choices)[number]
const KEY = 'dure-report-theme'

export interface ThemeOptions {
  /** Redraws in the next frame. */
  readonly redraw: () => void
  readonly redrawNow: () => void
  /** Returns the theme button's labels in the language of the page (English by default). */
  readonly messages?: () => ThemeMessages
}

export interface ThemeMessages extends Readonly<Record<Choice, string>> {
  readonly label: (choice: string) => string
}

const english: ThemeMessages = {
  system: '◐ System',
  light: '☀ Light',
  dark: '☾ Dark',
  label: (choice) => `Colours: ${choice}. Change`,
}

/**
 * Follows the system's light or dark theme until the user chooses one. Printing always uses light. `notify` refreshes
 * the label of the button.
 */
export function listenToTheme({ redraw, redrawNow, messages = () => english }: ThemeOptions): {
  notify: () => void
} {
  const button = document.querySelector<HTMLButtonElement>('#theme')!
  let choice = remembered()
  const apply = (shown: Choice, draw = redraw): void => {
    if (shown === 'system') delete document.documentElement.dataset.theme
    else document.documentElement.dataset.theme = shown
    forgetPalette()
    draw()
  }
  const notify = (): void => {
    const names = messages()
    button.textContent = names[choice]
    button.ariaLabel = names.label(names[choice].slice(2))
  }
  button.hidden = false
  button.addEventListener('click', () => {
    choice = choices[(choices.indexOf(choice) + 1) % choices.length]!
    remember(choice)
    notify()
    apply(choice)
  })
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => apply(choice))
  addEventListener('beforeprint', () => {
    apply('light', redrawNow)
    showCanvasImages()
  })
  addEventListener('afterprint', () => {
    for (const image of document.querySelectorAll('.chart img')) image.remove()
    apply(choice)
  })
  notify()
  apply(choice)
  return { notify }
}

/**
 * Inserts an image of each chart canvas for printing. Browsers print a canvas as of the last frame, which would miss
 * the redraw in the print theme.
 */
function showCanvasImages(): void {
  for (const canvas of document.querySelectorAll<HTMLCanvasElement>('.chart canvas:not(.overlay)')) {
    const image = new Image()
    image.src = canvas.toDataURL()
    image.alt = canvas.ariaLabel ?? ''
    canvas.after(image)
  }
}

/** The theme that the user chose earlier. Tolerates a missing `localStorage`, as on pages opened from a file. */
function remembered(): Choice {
  try {
    const kept = localStorage.getItem(KEY)
    return choices.find((choice) => choice === kept) ?? 'system'
  } catch {
    return 'system'
  }
}

function remember(choice: Choice): void {
  try {
    localStorage.setItem(KEY, choice)
  } catch {
    // Ignore the error. Without `localStorage`, the chosen theme lasts only until the page is reloaded.
  }
}
