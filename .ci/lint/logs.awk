# Warnings and errors have one key for the error, `error`, and one for the count of rate-limited lines, `suppressed`.
# A line that the manual or observability.md names keeps the keys of earlier releases, below a comment that says so.

function complain(advice) {
  print place ": " advice
  status = 1
}

function has_key(fields, names) {
  return fields ~ ("[(,] *[%?]?(" names ") *[,=)]")
}

!place && /(^|[^a-z_])(warn|error)!\(/ && previous !~ /\/\/ Documented line: / {
  place = FILENAME ":" FNR
  call = ""
  sub(/^.*(warn|error)!\(/, "(")
}

place {
  call = call $0
  fields = call
  gsub(/"([^"\\]|\\.)*"/, "", fields)
  if (gsub(/\(/, "(", fields) <= gsub(/\)/, ")", fields)) {
    if (has_key(fields, "err|why|problems?|failure") || call ~ /[{](error|why)[}]"/) complain("log the error under the key `error`")
    if (has_key(fields, "kept|kept_back|more")) complain("log the count of suppressed lines under the key `suppressed`")
    place = ""
  }
}

{ previous = $0 }

END { exit status }
