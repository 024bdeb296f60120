// After `npm pack`, 'dure' follows the sources of the checkout again.
import { restoreForwarders } from './checkout/current-build.cjs'

restoreForwarders()
