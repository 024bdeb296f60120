// `npm run build`: writes dist/ from src/, replacing any earlier build. CONTRIBUTING.md describes the layout.
import { rmSync } from 'node:fs'
import { bundle } from './package/bundle.js'
import { writeDeclarations } from './package/declarations.js'
import { dist } from './package/layout.js'
import { writeLicences } from './package/licences.js'

rmSync(dist, { recursive: true, force: true })
const [moduleIds] = await Promise.all([bundle(), writeDeclarations()])
writeLicences(moduleIds)
