import { join, relative } from 'node:path'
import { styleText } from 'node:util'
import type { Shop } from './start-shop.ts'

const bold = (text: string): string => styleText('bold', text, { stream: process.stderr })

interface StoreLocation {
  /** The directory of `dure up`. */
  readonly directory: string | undefined
  /** The URL of PostgreSQL, as it may be printed. */
  readonly postgresUrl: string | undefined
}

/** Says where the shop is, and what to do with it. */
export function announce(
  { url, dashboardUrl, ownDashboardUrls, chaosStore }: Shop,
  { directory, postgresUrl }: StoreLocation,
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
    const remote = postgresUrl === undefined ? chaosStore : '--postgres=env:SHOP_POSTGRES'
    const store = directory === undefined ? remote : `--directory=${shortPath(directory)}`
    lines.push(...chaosAdvice(url, quoted(store), postgresUrl))
  }
  console.error(lines.join('\n'))
}

/** With this seed, the first fault is a pause of the payment service, which opens a circuit breaker. */
function chaosAdvice(url: string, store: string, postgresUrl: string | undefined): string[] {
  const check = shortPath(join(import.meta.dirname, '../check.ts'))
  return [
    'Break it with the buttons on its page. Or keep the page open, and run this in a second terminal.',
    'It pauses and kills services, and reports the recovery time, the circuit breakers and the audit.',
    '',
    ...(postgresUrl === undefined ? [] : [`  export SHOP_POSTGRES=${quoted(postgresUrl)}`]),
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

export const withoutPassword = (url: string): string =>
  url.replace(/(:\/\/[^:/@]*):.*@/, '$1:PASSWORD@').replace(/(?<=[?&]password=)[^&]*/, 'PASSWORD')

/** The word as a shell takes it. */
const quoted = (word: string): string => (/^[\w=:/@.,-]+$/.test(word) ? word : `"${word}"`)
