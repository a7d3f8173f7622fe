# Reads and installs an application's bundle, for install.ps1. SetupBundle.swift describes the format.

# Returns the texts by file name.
function Read-Bundle([string] $Path) {
    $file = Get-Item -LiteralPath $Path
    $lines = @(if ($file.Length -le 1MB) { [IO.File]::ReadAllText($file.FullName).Trim() -split '\r?\n' })
    if ($lines[0] -cne 'HSMCluster windows bundle 1') {
        throw "$Path is not a bundle from 'hsmcluster setup application --system windows'."
    }
    $files = @{}
    $current = ''
    foreach ($line in $lines) {
        if ($line -match '^\[file ([A-Za-z0-9][A-Za-z0-9._-]*)\]$') { $current = $Matches[1] }
        elseif ($current -and $line -ne '[end]') { $files[$current] += "$line`r`n" }
    }
    $name = (ConvertFrom-StringData "$($files['application'])").name
    $missing = 'provider.conf', 'ca.pem', "$name.pem", "$name.key", "$name.pin" | Where-Object { -not $files[$_] }
    if ($lines[-1] -ne '[end]' -or $missing) { throw "$Path is incomplete or damaged: copy it again." }
    $files
}

function Read-Text([string] $Folder, [string] $Name) {
    $path = Join-Path $Folder $Name
    if ([IO.File]::Exists($path)) { [IO.File]::ReadAllText($path) -replace '\r?\n', "`r`n" } else { '' }
}

# Unchanged files are left alone. The others inherit the permissions of the folder.
function Write-Files([hashtable] $Files, [string] $Folder) {
    foreach ($name in $Files.Keys) {
        if ((Read-Text $Folder $name) -cne $Files[$name]) { [IO.File]::WriteAllText((Join-Path $Folder $name), $Files[$name]) }
    }
}

# Tests a temporary copy of the files, because a running application would pick up bad ones. Returns the exit status.
function Test-Files([hashtable] $Files, [string] $Folder, [string] $Checker, [string] $Library) {
    $application = ConvertFrom-StringData $Files['application']
    $trial = (New-Item -ItemType Directory -Force (Join-Path $Folder '_trial')).FullName
    $copy = $Files.Clone()
    foreach ($name in 'ca.pem', "$($application.name).pem", "$($application.name).key") {
        $copy['provider.conf'] = $copy['provider.conf'].Replace((Join-Path $Folder $name), (Join-Path $trial $name))
    }
    try {
        Write-Files $copy $trial
        $paths = 'provider.conf', "$($application.name).pin", 'check.tmp' | ForEach-Object { Join-Path $trial $_ }
        # The provider's messages on standard error must not end the script.
        $ErrorActionPreference = 'Continue'
        $global:LASTEXITCODE = 1
        & $Checker $Library $paths[0] $paths[1] $application.slot $paths[2] | Out-Host
        $global:LASTEXITCODE
    } finally {
        Remove-Item -Recurse -Force -LiteralPath $trial
    }
}

# Returns the exit status of the test.
function Install-Bundle(
    [hashtable] $Files, [string] $Folder, [string] $Checker, [string] $Library, [string] $Edited, [switch] $Force
) {
    $application = ConvertFrom-StringData $Files['application']
    $owner = (ConvertFrom-StringData (Read-Text $Folder 'application')).name
    if ($owner -and $owner -cne $application.name) {
        throw "$Folder belongs to the application $owner. To replace it, delete the files there."
    }
    $prefix = $Folder + [IO.Path]::DirectorySeparatorChar
    $Files['provider.conf'] = $Files['provider.conf'].Replace('C:\ProgramData\HSMCluster\', $prefix)
    foreach ($name in 'provider.conf', "$($application.name).pin") {
        $installed = Read-Text $Folder $name
        $previous = Read-Text $Folder "$name.original"
        $Files["$name.original"] = $Files[$name]
        if ($installed -cin @('', $previous, $Files[$name], (Read-Text $PSScriptRoot $name))) { continue }
        if ($Edited -eq 'replace') {
            $Files["$name.old"] = $installed
        } elseif ($Edited -eq 'keep' -or $previous -ceq $Files[$name]) {
            Write-Warning "Keeping the edited $prefix$name."
            $Files[$name] = $installed
        } else {
            throw "$prefix$name has been edited, and the bundle has a new version: add -Edited keep or -Edited replace."
        }
    }
    $status = Test-Files $Files $Folder $Checker $Library
    $isConfigured = (Read-Text $Folder 'provider.conf') -cnotin @('', (Read-Text $PSScriptRoot 'provider.conf'))
    if ($isConfigured -and $status -notin @(0, 3) -and -not $Force) {
        throw "$Folder is unchanged, because the bundle fails the test. Use a current bundle, or add -Force."
    }
    Write-Files $Files $Folder
    "Slot: $($application.slot)", "PIN: in $prefix$($application.name).pin",
        'Delete this copy of the bundle; it contains the key and the PIN.' | Out-Host
    $status
}
