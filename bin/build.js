// `npm run build`: builds the checkout with declarations, for a project that links to it. README.md beside it describes the layout.
import { restoreForwarders } from './checkout/current-build.cjs'
import { writeDeclarations } from './package/declarations.js'
import { dist } from './package/layout.js'

await writeDeclarations(dist)
restoreForwarders()
