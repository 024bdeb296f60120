import { join, relative } from 'node:path'
import { styleText } from 'node:util'
import type { Shop } from './start-shop.ts'

const bold = (text: string): string => styleText('bold', text, { stream: process.stderr })

/** Says where the shop is, and what to do with it. `directory` is that of `dure up`. */
export function announce(
  { url, dashboardUrl, ownDashboardUrls, chaosStore }: Shop,
  directory: string | undefined,
): void {
  const lines = [
    '',
    `${bold('The shop is open')}, and simulated customers order once a second while you watch its page`,
    '',
    `  shop       ${bold(url)}`,
    `  dashboard  ${bold(dashboardUrl.replace(/\/$/, ''))}`,
    ...Array.from(ownDashboardUrls, ([name, own]) => `  ${name.padEnd(9)}  ${own}`),
    '',
  ]
  if (chaosStore !== undefined) {
    const store = directory === undefined ? chaosStore : `--directory=${shortPath(directory)}`
    lines.push(...chaosAdvice(url, printable(store)))
  }
  console.error(lines.join('\n'))
}

/** With this seed, the first fault is a pause of the payment service, which opens a circuit breaker. */
function chaosAdvice(url: string, store: string): string[] {
  const check = shortPath(join(import.meta.dirname, '../check.ts'))
  return [
    'Break it with the buttons on its page. Or keep the page open, and run this in a second terminal.',
    'It pauses and kills services, and reports the recovery time, the circuit breakers and the audit.',
    '',
    '  npx dure chaos --target-services order,payment --now --pause --seed 7 \\',
    `    --interval 5s --kill-probability 1 --for 40s ${store} \\`,
    `    --check "node scripts/run.js ${check} ${url}"`,
    '',
  ]
}

function shortPath(path: string): string {
  const short = relative(process.cwd(), path)
  return short.startsWith('..') ? path : short
}

/** The flag as a shell takes it, without a password. */
function printable(flag: string): string {
  const hidden = flag
    .replace(/(:\/\/[^:/@]*):.*@/, '$1:PASSWORD@')
    .replace(/(?<=[?&]password=)[^&]*/, 'PASSWORD')
  return /^[\w=:/@.,-]+$/.test(hidden) ? hidden : `"${hidden}"`
}
