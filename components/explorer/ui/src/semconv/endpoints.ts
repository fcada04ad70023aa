/** TraceQL for the endpoints behind roots that have no route. */
import { allOf } from '../traceql'
import { ROUTELESS } from './requests'

const HAS_ROUTE = `kind = server && name !~ ${ROUTELESS}`

/** The spans at which the way from a root to its endpoint ends. */
export const ENDS_WAY: string = `((${HAS_ROUTE}) || kind = producer || kind = consumer)`

/** The first server spans with a route below such roots, if they meet a condition. A root that calls several routes has several. */
export const firstRoutes = (isRoot: string, condition: string = ''): string =>
  `({ ${isRoot} && name =~ ${ROUTELESS} } >> ({ ${ENDS_WAY} } !>> { ${allOf(HAS_ROUTE, condition)} }))`
