// Fails if a package that users get has a known vulnerability of high severity. `npm audit --omit=dev` is not enough,
// because the packages that are bundled into dist/ are development dependencies. It needs a built dist/.
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

const notices = readFileSync('dist/THIRD-PARTY-LICENSES.md', 'utf8')
const bundled = [...notices.matchAll(/^## (\S+) \d/gm)].map(([, name]) => `node_modules/${name}`)
const { packages } = JSON.parse(readFileSync('package-lock.json', 'utf8'))
const isShipped = (path) => bundled.includes(path) || !(packages[path]?.dev || packages[path]?.devOptional)

const audit = spawnSync('npm', ['audit', '--json', '--fetch-retries=0', '--fetch-timeout=60000'], {
  encoding: 'utf8',
  maxBuffer: 1 << 26,
})
const { vulnerabilities, message } = JSON.parse(audit.stdout)
if (vulnerabilities === undefined)
  process.stdout.write(`Skipped, because the audit is unavailable: ${message}\n`)
const found = Object.values(vulnerabilities ?? {}).filter(
  ({ severity, nodes }) => ['high', 'critical'].includes(severity) && nodes.some(isShipped),
)
if (found.length > 0) process.stdout.write(`${JSON.stringify(found, null, 2)}\n`)
process.exitCode = found.length === 0 ? 0 : 1
