-- Sets the request headers that a sidecar's caller lists and limits match. It follows the rules of quorate-policy:
-- `caller_of_certificate` for the caller, and `handler_method` and `handler_path` for limits.

local function from_hex(digits)
  return string.char(tonumber(digits, 16))
end

local function to_hex(byte)
  return string.format("%%%02x", byte:byte())
end

local function caller_of_certificate(uris)
  local id
  for _, uri in ipairs(uris) do
    if uri:find("^spiffe://") then
      if id then return nil end
      id = uri
    end
  end
  if not id then return nil end
  local namespace, name = id:match("^spiffe://quorate/ns/([^/]+)/service/([^/]+)$")
  if namespace then
    namespace = namespace:gsub("%.%.(%x%x)", from_hex):gsub("/", "%%2F")
    return namespace .. "/" .. name:gsub("%.%.(%x%x)", from_hex)
  end
  namespace, name = id:match("^spiffe://[^/]*/ns/([^/]+)/sa/([^/]+)$")
  return namespace and namespace .. "/" .. name
end

local function caller_of_header(caller)
  if caller and not caller:find("/") then return "default/" .. caller end
  return caller
end

-- Decoded, in lower case, with single slashes and a final one. Other bytes than letters and digits are encoded again.
-- The end of a long path is cut off, because a limit `per: path` keeps it in memory.
local function handler_path(path)
  path = path:match("^[^?#]*"):gsub("%%(%x%x)", from_hex):lower() .. "/"
  return (path:gsub("[/\\]+", "/"):sub(1, 1025):gsub("[^a-z0-9/]", to_hex))
end

function envoy_on_request(request)
  local headers, tls = request:headers(), request:streamInfo():downstreamSslConnection()
  local caller
  if tls then
    caller = caller_of_certificate(tls:uriSanPeerCertificate())
  else
    caller = caller_of_header(headers:get("quorate-caller"))
  end
  headers:remove("quorate-caller")
  if caller and #caller <= 1024 and caller:find("^[%w._:@+%%-]+/[%w._:/@+%%-]+$") then
    headers:add("quorate-caller", caller)
  end

  local method = headers:get(":method")
  headers:replace("quorate-handler-method", method == "HEAD" and "GET" or method)
  headers:replace("quorate-handler-path", handler_path(headers:get(":path") or ""))
end

-- Tells gRPC's xDS clients that an error is a rejection. `inbound_listener` defines the two values.
function envoy_on_response(response)
  local headers = response:headers()
  local code, is_refusal = headers:get("grpc-status"), headers:get("quorate-refused")
  if (code == "8" or code == "7" and is_refusal) and not headers:get("endpoint-load-metrics-bin") then
    headers:add("endpoint-load-metrics-bin", is_refusal and REFUSED or OVERLOADED)
  end
end
