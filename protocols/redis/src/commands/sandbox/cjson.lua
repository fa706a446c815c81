-- The library `cjson`, with the default settings that it has in Redis.

local original, normalise = ...
local byte, find, format, gsub, match, sub = string.byte, original.find, string.format, original.gsub, original.match, string.sub
local char, concat, number_type = string.char, table.concat, math.type

local DEPTH_MAX = 1000
-- Scripts cannot make threads, and see this one as userdata.
local null = coroutine.create(type)

local UNESCAPED = { ['"'] = '"', ["\\"] = "\\", ["/"] = "/", b = "\b", f = "\f", n = "\n", r = "\r", t = "\t" }
local ESCAPED = { ["\127"] = "\\u007f" }
for code = 0, 31 do ESCAPED[char(code)] = format("\\u%04x", code) end
for letter, character in pairs(UNESCAPED) do ESCAPED[character] = "\\" .. letter end

local function refuse(kind, why) error(format("ERR Cannot serialise %s: %s", kind, why), 0) end

-- The length of a table that is written as an array, or 0.
local function array_length(items)
    local length, count = 0, 0
    for key in pairs(items) do
        if number_type(key) ~= "integer" or key < 1 then return 0 end
        length, count = key > length and key or length, count + 1
    end
    if length > 10 and length > 2 * count then refuse("table", "excessively sparse array") end
    return length
end

local function scalar_text(value)
    local kind = type(value)
    if kind == "string" then return '"' .. gsub(value, '[%c"\\/]', ESCAPED) .. '"' end
    if kind == "boolean" then return tostring(value) end
    if value == nil or value == null then return "null" end
    if kind ~= "number" then refuse(kind, "type not supported") end
    if value - value ~= 0 then refuse(kind, "must not be NaN or Inf") end
    return format("%.14g", value)
end

local function encode(value, out, depth)
    if type(value) ~= "table" then
        out[#out + 1] = scalar_text(value)
        return out
    end
    if depth > DEPTH_MAX then refuse("table", "excessive nesting") end
    local length, separator = array_length(value), ""
    out[#out + 1] = length > 0 and "[" or "{"
    for index = 1, length do
        out[#out + 1], separator = separator, ","
        encode(value[index], out, depth + 1)
    end
    for key, item in pairs(length > 0 and {} or value) do
        if type(key) == "number" then key = scalar_text(key) end
        if type(key) ~= "string" then refuse(type(key), "table key must be a number or string") end
        out[#out + 1], separator = separator .. scalar_text(key) .. ":", ","
        encode(item, out, depth + 1)
    end
    out[#out + 1] = length > 0 and "]" or "}"
    return out
end

-- Each reader takes a text and a position, and returns what it has read and the position after it.

local function expected(what, at) error(format("ERR Expected %s at character %d", what, at), 0) end

local function skip_space(text, at) return match(text, "^[ \t\r\n]*()", at) end

local function read_escape(text, at)
    local simple = UNESCAPED[sub(text, at + 1, at + 1)]
    if simple then return simple, at + 2 end
    local code = tonumber(match(text, "^\\u(%x%x%x%x)", at) or expected("an escape", at), 16)
    if code < 0xd800 or code > 0xdfff then return original.utf8_char(code), at + 6 end
    local low = code < 0xdc00 and match(text, "^\\u([dD][c-fC-F]%x%x)", at + 6) or expected("a surrogate pair", at)
    return original.utf8_char(0x10000 + (code - 0xd800 << 10) + tonumber(low, 16) - 0xdc00), at + 12
end

local function read_string(text, at)
    if byte(text, at) ~= byte('"') then expected("a string", at) end
    local parts = {}
    at = at + 1
    while true do
        local stop = find(text, '["\\]', at) or expected("the end of the string", #text + 1)
        parts[#parts + 1] = sub(text, at, stop - 1)
        if byte(text, stop) == byte('"') then return concat(parts), stop + 1 end
        parts[#parts + 1], at = read_escape(text, stop)
    end
end

local WORDS, CLOSING = { ["true"] = true, ["false"] = false, null = null }, { ["["] = "]", ["{"] = "}" }

local function read_word(text, at)
    local word, after = match(text, "^([%w.+-]*)()", at)
    if WORDS[word] ~= nil then return WORDS[word], after end
    return normalise((tonumber(word) or expected("a value", at)) + 0.0), after
end

local function read_value(text, at, depth)
    at = skip_space(text, at)
    local first = sub(text, at, at)
    local items, closing = {}, CLOSING[first]
    if not closing then return (first == '"' and read_string or read_word)(text, at) end
    if depth > DEPTH_MAX then expected("less nesting", at) end
    at = skip_space(text, at + 1)
    if sub(text, at, at) == closing then return items, at + 1 end
    while true do
        local key = #items + 1
        if first == "{" then
            key, at = read_string(text, skip_space(text, at))
            at = match(text, "^:()", skip_space(text, at)) or expected("a colon", at)
        end
        items[key], at = read_value(text, at, depth + 1)
        at = skip_space(text, at)
        local mark = sub(text, at, at)
        if mark == closing then return items, at + 1 end
        at = mark == "," and at + 1 or expected("a comma or " .. closing, at)
    end
end

return {
    null = null,
    encode = function(value) return concat(encode(value, {}, 1)) end,
    decode = function(text)
        if type(text) == "number" then return text end
        if type(text) ~= "string" then error("ERR bad argument to 'decode': string expected", 0) end
        local value, after = read_value(text, 1, 1)
        if skip_space(text, after) <= #text then expected("the end", after) end
        return value
    end,
}
