import { forgetPalette } from './palette.ts'

const choices = ['system', 'light', 'dark'] as const
type Choice = (typeof choices)[number]
const KEY = 'dure-report-theme'

export interface ThemeOptions {
  /** In the next frame. */
  readonly redraw: () => void
  readonly redrawNow: () => void
  /** In the language of the page; English unless given. */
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

/** Light or dark as the system has it, until the reader says otherwise; printed it is always light. `tell` names the choice anew. */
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
    for (const dashboardState of document.querySelectorAll('.chart img')) dashboardState.remove()
    apply(choice)
  })
  notify()
  apply(choice)
  return { notify }
}

/** What was drawn on a canvas since the last frame does not come out of the printer; a picture of it does. */
function showCanvasImages(): void {
  for (const canvas of document.querySelectorAll<HTMLCanvasElement>('.chart canvas:not(.overlay)')) {
    const dashboardState = new Image()
    dashboardState.src = canvas.toDataURL()
    dashboardState.alt = canvas.ariaLabel ?? ''
    canvas.after(dashboardState)
  }
}

/** Pages of files may have no storage. */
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
    // Then it holds for this page alone.
  }
}
